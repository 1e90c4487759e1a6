"""Streams of tasks. Most tests run in every pool and in the inline mode, which must behave alike."""

import asyncio

import pytest
import stream_tasks as tasks
from support import PATIENCE, eventually

import mwqueue as mw


@pytest.fixture(scope="module", params=["process", "thread", "solo", "inline"])
def pool(request):
    if request.param == "inline":
        yield request.param
        return
    arguments = "stream_tasks", "-c1", f"--pool={request.param}", "--queue=default"
    with request.getfixturevalue("mw_dev").worker(*arguments):
        yield request.param


@pytest.fixture(autouse=True)
def client(pool, request):
    return request.getfixturevalue("mw_inline" if pool == "inline" else "mw_client")


def only_in(*pools):
    return pytest.mark.parametrize("pool", pools, indirect=True)


def values(handle, after=None):
    return ["RESTART" if item.restart else "GAP" if item.gap else item.value for item in handle.stream(after)]


def wait_until_suspended(handle):
    eventually(lambda: handle.status().suspended)


def test_values_are_plain_json():
    items = list(tasks.emit_kinds.submit().stream())
    expected = [None, {"text": "hé\n", "day": "2030-01-02"}, [1, 2], "thread"]
    assert items == [mw.StreamItem(item.cursor, 1, value) for item, value in zip(items, expected, strict=True)]


def test_asyncio_on_both_sides():
    async def read(handle, after=None):
        return [item async for item in handle.astream(after)]

    handle = tasks.emit_async.submit()
    items = asyncio.run(read(handle))
    assert [item.value for item in items] == ["loop", "thread"]
    assert asyncio.run(read(handle, items[0].cursor)) == items[1:]


def test_a_reader_continues_after_any_cursor(client, pool):
    handle = tasks.emit_all.options(key=f"cursor-{pool}").submit([0, 1, 2])
    for item in handle.stream():
        assert values(client.attach(f"key=cursor-{pool}"), item.cursor) == [0, 1, 2][item.value + 1 :]
    assert item.value == 2


@only_in("process", "thread", "solo")
def test_items_arrive_while_the_task_runs(tmp_path):
    items = tasks.gated.submit(tmp_path, 3).stream()
    for number in range(3):
        (tmp_path / str(number)).touch()
        assert next(items).value == number
    assert list(items) == []


def test_a_silent_task_has_an_empty_stream():
    assert mw.emit(object()) is None  # outside a task
    assert values(tasks.emit_all.submit([])) == values(tasks.emit_all.map([])) == []


def test_a_failed_task_has_the_items_of_every_attempt():
    assert [(item.attempt, item.value) for item in tasks.fail_twice.submit().stream()] == [(1, "trying"), (2, "trying")]


def test_an_array_has_one_stream():
    items = list(tasks.emit_all.map([["a", "b"], [], ["c"]]).stream())
    assert sorted((item.element, item.attempt, item.value) for item in items) == [(1, 1, "a"), (1, 1, "b"), (3, 1, "c")]


@only_in("process", "inline")
def test_workflow_steps_and_hooks_have_streams(client, tmp_path):
    workflow = mw.Workflow()
    step = workflow.add(tasks.emit_all, ["step"])
    assert values(workflow.submit()[step]) == ["step"]
    failed = tasks.fail_with_hook.submit(str(path := tmp_path / "hook"))
    eventually(lambda: path.exists() and path.read_text().endswith("\n"))
    assert values(client.attach(path.read_text().strip())) == [failed.id]


def test_a_task_lends_its_slot_while_it_reads_a_stream():
    assert values(tasks.relay.submit([1, 2])) == [1, 2]


@only_in("process", "inline")
@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        ("object", "register_type"),
        ("nan", "float"),
        ("cycle", "Circular"),
        ("surrogate", "surrogate"),
        ("large", "65538 bytes"),
    ],
)
def test_a_bad_value_becomes_a_gap(kind, cause, pool, caplog):
    handle = tasks.emit_bad.submit(kind)
    before, *gaps, largest = handle.stream()
    assert (before.value, len(largest.value)) == ("before", (32 << 10) - 1)
    assert gaps
    assert gaps == [mw.StreamItem(gap.cursor, gap=True) for gap in gaps]
    assert handle.result(PATIENCE) == "done"
    assert not handle.status().details["last"].get("warnings")
    assert pool != "inline" or cause in caplog.text


@only_in("process", "inline")
def test_the_oldest_items_are_dropped_first(tmp_path):
    handle = tasks.flood.submit(40, tmp_path / "end")
    handle.result(PATIENCE)

    def numbers_after_gap():
        first, *rest = handle.stream()
        return first.gap and len(rest) < 30 and [item.value[0] for item in rest if not item.gap]

    kept = eventually(numbers_after_gap)
    assert kept == sorted(set(kept))
    assert kept[-10:] == list(range(30, 40))


@only_in("process", "inline")
def test_bad_arguments_of_a_reader(client):
    handle = tasks.emit_all.submit([1])
    with pytest.raises(mw.APIError, match="cursor"):
        values(handle, "a b&c")
    with pytest.raises(TypeError, match="cursor, not StreamItem"):
        values(handle, next(handle.stream()))
    with pytest.raises(mw.NotFound):
        values(client.attach(999_999_999))


@only_in("process")
@pytest.mark.parametrize("secret", ["hunter22", 'q"u\\o<t>e&\n é'])
def test_an_item_with_a_secret_becomes_a_gap(client, secret):
    client.request("PUT", "/v1/secrets/streamed", {"value": secret})
    assert values(tasks.emit_secret.options(secrets={"PASSWORD": "streamed"}).submit()) == ["GAP"]


def test_a_replay_does_not_emit_earlier_items():
    handle, seen = tasks.chat.submit(), []
    for item in handle.stream():
        seen.append((item.attempt, item.step, item.try_, item.value))
        if item.value.endswith("?"):
            wait_until_suspended(handle)
            handle.send("approval", "yes")
    assert seen == [
        (1, None, None, "question 0"),
        (1, "answer", 1, "a0"),
        (1, "answer", 1, "b0"),
        (1, None, None, "approve 0?"),
        (2, None, None, "yes"),
        (2, None, None, "question 1"),
        (2, "answer#2", 1, "a1"),
        (2, "answer#2", 1, "b1"),
        (2, None, None, "approve 1?"),
        (3, None, None, "yes"),
    ]


def test_a_wait_does_not_end_the_replay_of_a_concurrent_branch():
    handle = tasks.branches.submit()
    wait_until_suspended(handle)
    handle.send("go")
    assert values(handle) == ["in one", "after one", "in two", "after two", "end"]


def test_a_retry_emits_only_new_items_after_the_last_step():
    items = [(item.attempt, item.value) for item in tasks.fail_after_step.submit().stream()]
    assert items == [(1, "start"), (1, "prepared"), (1, "first"), (1, "second"), (2, "third")]


@only_in("process", "thread")
def test_a_killed_step_repeats_only_its_own_items():
    items = [(item.attempt, item.step, item.value) for item in tasks.crash_in_step.submit().stream()]
    assert items == [
        (1, "prepare", "prepared"),
        (1, None, "question"),
        (1, "answer", "partial"),
        (2, "answer", "partial"),
        (2, "answer", "whole"),
        (2, None, "end"),
    ]


@only_in("process", "thread")
def test_a_killed_step_repeats_no_item_of_a_concurrent_branch():
    assert values(tasks.crash_beside_branch.submit()) == ["after one", "after two", "end"]


@pytest.mark.parametrize(
    ("attempts", "expected"),
    [
        (["a b", "a b"], "a b"),
        (["a b", "a b c"], "a b c"),
        (["a b", "x b c"], "a b RESTART x b c"),
        (["a b", "a"], "a b RESTART a"),
        (["a b", ""], "a b RESTART"),
        (["a b", "a", "a b c"], "a b c"),
        (["a", "x", "x y"], "a RESTART x y"),
    ],
)
def test_a_replay_with_other_items_restarts_the_stream(attempts, expected):
    assert values(tasks.change_answer.submit(attempts)) == expected.split()


def test_a_silent_rerun_leaves_a_gap():
    assert values(tasks.fall_silent_in_step.submit(0)) == values(tasks.fall_silent_in_step.submit(1)) == ["x", "GAP"]
    assert values(tasks.fall_silent.submit()) == ["x", "RESTART"]


def test_a_thread_without_the_context_cannot_emit():
    handle = tasks.emit_in_bare_thread.submit()
    assert "copy_context" in handle.result(PATIENCE)
    assert values(handle) == ["GAP"]


@only_in("process")
@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_another_process_cannot_emit(method):
    assert "emit it in the task" in tasks.emit_in_process.submit(method).result(PATIENCE)


def test_a_function_can_forward_a_stream_outside_its_steps():
    assert values(tasks.forward_child.submit()) == ["a", "b", "finished", "end"]


def test_each_try_of_a_step_has_its_number():
    items = [(item.attempt, item.step, item.try_, item.value) for item in tasks.retry_step.submit().stream()]
    assert items == [(1, "answer", number, number) for number in (1, 2, 3)]


def test_the_stream_spans_continue_as_new():
    assert values(tasks.count_down.submit(2)) == [2, 1, 0]


def test_a_cancelled_function_emits_during_its_cleanup():
    handle = tasks.clean_up.submit()
    wait_until_suspended(handle)
    assert handle.cancel()
    assert values(handle) == ["waiting", "cancelled", "undone"]


@only_in("process", "thread", "solo")
def test_a_cancellation_ends_the_stream(tmp_path):
    (tmp_path / "0").touch()
    handle = tasks.gated.submit(tmp_path, 2)
    items = handle.stream()
    assert next(items).value == 0
    assert handle.cancel()
    assert list(items) == []


@only_in("inline")
def test_an_inline_reader_skips_sleeps_and_names_a_missing_message():
    handle = tasks.sleep_then_ask.submit()
    items = handle.stream()
    question = next(items)
    assert question.value == "approve?"
    with pytest.raises(mw.Error, match="waits for a message on topic 'approval'"):
        next(items)
    handle.send("approval", "yes")
    assert values(handle, question.cursor) == ["yes"]
