"""Declared classes, changed signatures, fan-out items and hooks before submit."""

import enum
import itertools
import json
import re
from collections import UserDict, namedtuple
from dataclasses import dataclass, make_dataclass
from datetime import date
from http import HTTPStatus
from uuid import SafeUUID

import pydantic
import pytest
import tasks
from django.db import models
from django.utils.safestring import SafeString
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue._remote import submit_hooks as _submit_hooks

numbers = itertools.count()


@dataclass
class Base:
    count: int


class Derived(Base):
    pass


class Model(pydantic.BaseModel):
    day: date
    base: Base | None = None


class Invoice:
    class State(models.TextChoices):
        PAID = "paid", "Paid"

    class Level(models.IntegerChoices):
        NONE = 0


def task(function, **options):
    return mw.task(handler=f"calls-{next(numbers)}", **options)(function)


def deliver(call, function):
    """Run a prepared call with another version of its function."""
    return mw.default_client().call(task(function).handler, call._request["run"]).result()


def test_only_declared_classes_are_constructed(mw_inline):
    @task
    def declared(value: list[Model]):
        return value

    assert declared.submit(Base(1)).result() == Base(1)
    with pytest.raises(TypeError, match="Derived is not declared"):
        declared.submit(Derived(1))
    with pytest.raises(mw.TaskFailed, match="Base is not declared"):
        deliver(declared.prepare(Base(1)), lambda value: None)
    for result in Base(1), UserDict():
        with pytest.raises(mw.ResultError, match="register_type"):
            task(lambda results=(result,): results[0]).submit().result()
    flow = mw.Workflow()
    with pytest.raises(TypeError, match=r"contains the class tasks\.Point"):
        flow.add(tasks.echo, flow.add(tasks.shift, tasks.Point(1, date.min)).output)


def test_imported_enums_and_safe_strings_need_no_declaration(mw_inline):
    for value in Invoice.State.PAID, Invoice.Level.NONE, HTTPStatus.OK, SafeUUID.unknown, re.I | re.M, SafeString(""):
        ((key, item),) = tasks.echo.submit({value: value}).result().items()
        assert key == item == value and type(key) is type(item) is type(value)
    with pytest.raises(TypeError, match="not declared"):
        tasks.echo.submit(enum.StrEnum("Local", "A").A)


def test_subclass_that_the_receiver_lacks_needs_the_annotation_of_its_base(mw_inline, monkeypatch):
    def as_text(value: str):
        return repr(value)

    call = tasks.echo.prepare(Invoice.State.PAID)
    monkeypatch.delattr(Invoice, "State")
    with pytest.raises(mw.TaskFailed, match=r"IncompatibleCall.*State would arrive as a plain str"):
        deliver(call, lambda value, other="": value)
    assert deliver(call, as_text) == "'paid'"
    for result in type("Data", (dict,), {})(day=date.min), namedtuple("Row", "a")(1), type("Text", (str,), {})("a"):

        def annotated(results=(result,)) -> dict | tuple | str:
            return results[0]

        with pytest.raises(mw.ResultError, match="would arrive as a plain"):
            task(lambda results=(result,): results[0]).submit().result()
        assert task(annotated).submit().result() == result


def test_values_that_cannot_arrive_intact_are_refused():
    circular = []
    circular.append(circular)
    for value in circular, "\ud83d\ude00", UserDict(), iter([]), Base:
        with pytest.raises((TypeError, ValueError)):
            tasks.echo.prepare(value)


def test_plain_json_becomes_a_model(mw_inline):
    @task
    def same(model: Model) -> Model:
        assert model.day == date.min
        return model

    assert mw_inline.call(same.handler, {"day": "0001-01-01"}).result() == {"day": "0001-01-01", "base": None}


def test_renamed_parameter_and_unknown_version(mw_inline):
    assert deliver(tasks.echo.prepare("Ada"), lambda name: name) == "Ada"
    with pytest.raises(mw.TaskFailed, match="IncompatibleCall"):
        deliver(tasks.echo.prepare(value="Ada"), lambda name: name)
    with pytest.raises(mw.TaskFailed, match="upgrade mwqueue"):
        mw_inline.call("tasks.echo", {"value": 1, "$has_results": {"mwqueue": 2}}).result()


def test_dataclass_with_a_new_field(mw_inline):
    old, new = make_dataclass("Row", ["a"]), make_dataclass("Row", ["a", ("b", int, 2)])

    def before(row: old):
        return vars(row)

    def after(row: new):
        return vars(row)

    assert deliver(task(before).prepare(old(1)), after) == {"a": 1, "b": 2}
    with pytest.raises(mw.TaskFailed, match="has no field 'b'"):
        deliver(task(after).prepare(new(1, 3)), before)


def test_call_waits_for_a_worker_that_can_bind_it(mw_worker, queue, tmp_path, monkeypatch):
    mail = task(lambda to, locale="en": None, queue=queue, retries=1000, backoff=0.2)
    for module, function in ("old", "lambda to: to"), ("new", "lambda to, locale='en': locale"):
        (tmp_path / f"{module}.py").write_text(
            f"import mwqueue\nmwqueue.task(handler={mail.handler!r}, retry_on=())({function})"
        )
    monkeypatch.chdir(tmp_path)
    old, handle = mw_worker("old", "-q", queue, "-c1"), mail.submit("ada", locale="fr")
    eventually(lambda: handle.status().attempts)
    old.stop()
    mw_worker("new", "-q", queue, "-c1")
    assert handle.result(PATIENCE) == "fr"


def test_fan_out_items(anywhere):
    flow, rows = mw.Workflow(), [{"value": 1}, {"other": 2}, None]
    whole = flow.map(tasks.echo, flow.add(tasks.echo, rows).output)
    by_name = flow.map(tasks.add, flow.add(tasks.echo, [{"a": 1, "b": 2}]).output)
    run = flow.submit()
    assert (run[whole].result(), run[by_name].result()) == (rows, [3])


def test_the_keys_decide_the_binding_without_a_warning(cluster):
    flow = mw.Workflow()
    rows = [{"user": "ada"}, {"user": "bob", "vip": True}, {"id": 1}]
    step = flow.map(tasks.save_user, flow.add(tasks.echo, rows).output)
    saved = flow.submit()[step]
    assert saved.result(PATIENCE) == ["ada", *rows[1:]]
    elements = cluster.request("GET", f"/v1/tasks/{saved.id}/elements")["elements"]
    by_name, whole, unambiguous = (element["record"].get("warning", "") for element in elements)
    assert not by_name and not whole and not unambiguous


@pytest.mark.parametrize("result", [{"a": 1}, {}, "text", 5], ids=repr)
def test_fan_out_needs_a_list(anywhere, result):
    flow = mw.Workflow()
    source = flow.add(tasks.echo, result)
    fanned = flow.map(tasks.echo, source.output)
    with pytest.raises(mw.TaskFailed, match="a fan-out needs a list"):
        flow.submit()[fanned].result(PATIENCE)


def test_skipped_fan_out_needs_no_list(cluster):
    flow = mw.Workflow()
    source = flow.add(tasks.echo.options(name="source"), "none")
    flow.map(tasks.echo.options(if_='fromJSON(steps.source.result) != "none"'), source.output)
    last = flow.add(tasks.echo, source.output)
    assert flow.submit()[last].result(PATIENCE) == "none"


def test_fan_out_over_the_lines_of_a_command(cluster):
    flow = mw.Workflow()
    fanned = flow.map(tasks.echo, flow.command('printf "a\\nb\\n" > "$MW_RESULT"').output)
    assert flow.submit()[fanned].result(PATIENCE) == ["a", "b"]


def test_output_in_a_string_is_rejected():
    flow = mw.Workflow()
    output = flow.add(tasks.echo, 17).output
    for add in [
        lambda: flow.add(tasks.echo, f"invoices/{output}.pdf"),
        lambda: flow.add(tasks.echo, {"names": [str(output).upper()]}),
        lambda: flow.add(tasks.echo.options(env={"ID": f"{output!r}"}), 1),
        lambda: flow.map(tasks.echo, [f"{[output]}"]),
        lambda: flow.command(f"echo {output}"),
    ]:
        with pytest.raises(TypeError, match="formatted into a string"):
            add()
    with pytest.raises(TypeError, match="has no value until"):
        bool(output)


@pytest.mark.parametrize("day", [date.min, "0001-01-01"])
def test_annotation_converts_a_step_output_with_or_without_tags(mw_inline, day):
    flow, row, expected = mw.Workflow(), {"x": 1, "day": day}, tasks.Point(1, date.min)

    @task
    def check(point: tasks.Point):
        assert point == expected

    flow.add(check, flow.add(tasks.echo, row).output)
    flow.map(check, flow.add(tasks.echo, [row]).output)
    flow.submit().result()


def test_other_languages_read_plain_json(cluster):
    def stored(handle):
        return json.loads(cluster.attach_command(handle.id).result())

    point = {"x": 1, "day": "0001-01-01"}
    handle = tasks.shift.submit(tasks.Point(1, date.min), 0)
    assert (handle.status().details["spec"]["payload"]["point"], stored(handle)["value"]) == (point, [point])
    assert stored(cluster.call("tasks.shift", {"point": point, "steps": [0]})) == [point]
    flow = mw.Workflow()
    step = flow.add(tasks.echo, (1, 2))
    flow.command("true", after=step)
    assert stored(flow.submit()[step]) == [1, 2]


def test_key_ignores_how_arguments_are_passed(anywhere, queue):
    once = tasks.add.options(key=queue)
    assert once.submit(1, 2).id == once.submit(b=2, a=1).id


def test_before_submit(anywhere, queue, monkeypatch, request):
    monkeypatch.setattr(_submit_hooks, "hooks", [])
    traces = itertools.count()

    @mw.before_submit
    def trace(pending):
        if (pending.handler, pending.payload) == ("tasks.add", {"a": 1}):
            raise PermissionError
        pending.labels["trace"] = str(next(traces))

    once = tasks.labels.options(key=queue, labels={"own": "a"})
    assert once.submit().result() == once.submit().result() == {"own": "a", "trace": "0"}
    flow = mw.Workflow(key=queue + "/flow")
    step = flow.add(tasks.labels)
    run = flow.submit()
    assert run[step].result() == {"trace": "2"}
    if request.node.callspec.id == "cluster":  # The inline mode ignores the key of a workflow.
        assert flow.submit().id == run.id
    with pytest.raises(mw.KeyUsed):
        once.options(labels={"own": "b"}).submit()
    with pytest.raises(PermissionError):
        tasks.add.submit(1)
