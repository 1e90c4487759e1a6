"""How a replay pairs steps and children with their entries. The tests run on a worker and in the inline mode."""

import matching_tasks as tasks
import pytest
from support import PATIENCE, eventually

import mwqueue as mw

SHARED, OTHER = "several calls have this name", "match_by_order(), which repeats no work"
LONG = "n" * 300


@pytest.fixture(scope="module", params=["thread", "inline"])
def worker(request):
    if request.param == "inline":
        yield None
        return
    with request.getfixturevalue("mw_dev").worker(
        "matching_tasks", "-c1", "--pool=thread", "--queue=default"
    ) as started:
        yield started


@pytest.fixture(autouse=True)
def client(worker, request):
    return request.getfixturevalue("mw_client" if worker else "mw_inline")


@pytest.fixture
def path(tmp_path):
    (tmp_path / "effects").touch()
    return tmp_path / "effects"


def check(handle, path, outcome, effects):
    """Compare the result or the error, and the effects in any order."""
    if error := handle.exception(PATIENCE):
        assert len(outcome) > 10 and outcome in str(error)
    else:
        assert handle.result() == outcome
    assert not handle.status().details["last"].get("warnings")
    eventually(lambda: sorted(path.read_text().split()) == effects.split())  # A failed parent leaves its children.


@pytest.mark.parametrize(
    ("form", "before", "after", "rule", "outcome", "effects"),
    [
        ("text", "a", "b", "", "a", "a"),
        ("date", "a", "b", "", "a", "a"),
        ("text", "a a b", "b a a c", "", "b a a c", "a a b c"),
        ("text", "a b", "a c", "", SHARED, "a b"),
        ("dict", "a b", "c d", "", SHARED, "a b"),
        ("date", "a b", "c d", "", SHARED, "a b"),
        ("text", "a", "b a", "", SHARED, "a"),
        ("text", "a", "b c", "", SHARED, "a"),
        ("text", "a !", "a b", "", SHARED, "a"),
        ("text", "a !", "! a", "", "failed a", "a"),
        ("text", "a b", "c d", "match_by_order", "a b", "a b"),
        ("text", "a", "b a", "match_by_arguments", "b a", "a b"),
        ("timestamped", "a b", "b a c", "", "b a c", "a b c"),
        ("timestamped", "a b", "a c", "", SHARED, "a b"),
        ("time", "a", "a", "", "a", "a"),
        ("time", "a b", "a b c", "", SHARED, "a b"),
        ("time", "a b", "a b c", "match_by_order", "a b c", "a b c"),
        ("float", "a b", "c d", "", SHARED, "a b"),
        ("float", "a", "b c", "", SHARED, "a"),
        ("bytes", "a b", "c d", "", SHARED, "a b"),
        ("float", "a b", "b a c", "", "b a c", "a b c"),
        ("float", "a b", "a c", "", SHARED, "a b"),
        ("float", "a", "b a", "", SHARED, "a"),
        ("bytes", "a b", "c a b", "", SHARED, "a b"),
    ],
)
def test_steps_with_one_name(path, form, before, after, rule, outcome, effects):
    check(tasks.steps.submit(path, form, before, after, rule), path, outcome, effects)


@pytest.mark.parametrize("worker", ["thread"], indirect=True)
def test_steps_with_one_name_can_contain_the_id_that_a_resume_changes(path):
    failed = tasks.steps_with_own_id.submit(path)
    assert failed.exception(PATIENCE)
    (path.parent / "fixed").touch()
    check(failed.resume(), path, None, "a b")


@pytest.mark.parametrize(
    ("before", "after", "rule", "outcome", "effects"),
    [
        ("x=a y=b", "x=c y=d", "", "a b", "a b"),
        ("x=a y=b", "y=a x=b", "", "b a", "a b"),
        ("x=a", "y=a x=b", "", "a a", "a a"),
        pytest.param(f"{LONG}x=a {LONG}y=b", f"{LONG}y=c {LONG}x=d", "", "b a", "a b", id="long names"),
        ("a b", "x=a y=b z=c", "", "a b c", "a b c"),
        ("a", "x=b", "", OTHER, "a"),
        ("a", "x=b", "match_by_order", "a", "a"),
        ("x=a", "a", "", OTHER, "a"),
        ("x=a", "a", "match_by_order", "a", "a"),
        ("a", "b", "", "the option call_name", "a"),
        ("x=a x=b", "x=b x=a x=c", "", "b a c", "a b c"),
        ("x=a x=b", "x=a x=c", "", SHARED, "a b"),
        ("x=a", "x=b x=a", "", SHARED, "a"),
        ("x=a x=b", "x=c x=d", "match_by_order", "a b", "a b"),
        ("x=a", "x=b x=a", "match_by_arguments", "b a", "a b"),
    ],
)
def test_named_children(path, before, after, rule, outcome, effects):
    check(tasks.children.submit(path, before, after, rule), path, outcome, effects)


@pytest.mark.parametrize(
    ("kind", "before", "after", "outcome", "effects"),
    [
        ("async", "a", "b", "a", "a"),
        ("batch", "a b", "c d", "ab", "a b"),
        ("batch", "a b", "a", "compute the list in a step", "a b"),
        ("named items", "xa yb", "zc yd xe", "cba", "a b c"),
        ("array", "a b", "c d", "ab", "a b"),
        ("array", "a b", "a b c", "compute the list in a step", "a b"),
        ("workflow", "a", "b", "a", "a"),
    ],
)
def test_named_groups(path, kind, before, after, outcome, effects):
    check(tasks.groups.submit(path, kind, before, after), path, outcome, effects)


def test_a_call_name_has_no_effect_outside_a_durable_function(path):
    named = tasks.child.options(call_name="x")
    handles = [named.submit(path, "a"), *mw.submit_all([named.prepare(path, "b")], call_name="y")]
    assert [*mw.gather(handles, PATIENCE), *named.map([path], ["c"])] == ["a", "b", "c"]


def test_a_call_name_belongs_to_a_submit(path):
    with pytest.raises(TypeError, match="identifies one submit"):
        mw.task(call_name="x")
    with pytest.raises(TypeError, match="identifies one submit"):
        mw.Workflow().add(tasks.child.options(call_name="x"), path, "a")
    with pytest.raises(ValueError, match="call_name must be a text"):
        tasks.child.options(call_name="")
