"""One suite of calls has the same outcomes in the inline mode, in the process pool and in the thread pool."""

import asyncio
import uuid
from datetime import UTC, date, datetime, timedelta

import mode_tasks as t
import pytest
from support import PATIENCE, eventually

import mwqueue as mw


@pytest.fixture(scope="module", params=["inline", "process", "thread"])
def pool(request, mw_dev):
    if request.param == "inline":
        yield "mw_inline"
        return
    with mw_dev.worker("mode_tasks", f"--pool={request.param}", "--queue=default"):
        yield "mw_client"


@pytest.fixture
def mode(pool, request):
    return request.getfixturevalue(pool)


def outcome(call):
    try:
        result = call()
        return result.result(PATIENCE) if isinstance(result, mw.Handle) else result
    except mw.TaskError as error:
        return error.state, error.remote_type, error.remote_message if error.remote_type else ""
    except mw.APIError as error:
        return "refused", error.code
    except TypeError:
        return TypeError


def chord(values, **options):
    flow = mw.Workflow()
    last = flow.add(t.total, flow.map(t.invert.options(**options), values).output)
    return flow.submit()[last]


def empty_map(divisor, relation):
    """Return the states of a map without values, and of a step that depends on it."""
    flow = mw.Workflow()
    empty = flow.map(t.echo.options(after=flow.add(t.invert, divisor)), [])
    last = flow.add(t.echo.options(**{relation: empty}), "ran")
    run = flow.submit()
    return [outcome(lambda step=step: run[step]) for step in (empty, last)]


def fan_out(values):
    flow = mw.Workflow()
    last = flow.add(t.total, flow.map(t.invert, flow.add(t.echo, values).output).output)
    return flow.submit()[last]


def twice(*values):
    keyed = t.echo.options(key=uuid.uuid4().hex)
    return len({keyed.submit(value).id for value in values})


def with_message(task):
    handle = task.submit()
    mw.send(handle, "go", "now")
    return handle


async def from_asyncio(task):
    return await (await task.asubmit())


ORDER = t.Order(date(2030, 1, 2), (1, 2))
SKIPPED, REFUSED = ("skipped", "", ""), ("refused", "invalid")
CALLS = {
    "values": (lambda: t.echo.submit({1: (b"a", {2})}), {1: (b"a", {2})}),
    "dataclass": (lambda: t.same_order.submit(ORDER), ORDER),
    "unknown argument": (lambda: t.echo.submit(other=1), TypeError),
    "unencodable argument": (lambda: t.echo.submit(object()), TypeError),
    "labels": (lambda: t.end.options(labels={"a": "b"}, env={"C": "d"}).submit(""), [1, {"a": "b"}, {"C": "d"}]),
    "same key": (lambda: twice(1, 1), 1),
    "used key": (lambda: twice(1, 2), ("refused", "key_used")),
    "failed dependency": (lambda: t.echo.options(after=t.invert.submit(0)).submit(), SKIPPED),
    "unknown dependency": (lambda: t.echo.options(after="task-0099999999").submit(), ("refused", "no_task")),
    "map": (lambda: t.invert.map([1, 2]), [1, 0.5]),
    "empty map": (lambda: t.invert.map([]), []),
    "failed element": (lambda: outcome(lambda: t.invert.map([1, 0]))[:2], ("failed", "ZeroDivisionError")),
    "chord": (lambda: chord([1, 2]), 1.5),
    "failed chord": (lambda: chord([0]), SKIPPED),
    "empty chord": (lambda: chord(iter([]), max_running=2), 0),
    "after an empty map": (lambda: empty_map(1, "after"), [[], "ran"]),
    "an empty map does not fail": (lambda: empty_map(1, "after_failed"), [[], SKIPPED]),
    "skipped empty map": (lambda: empty_map(0, "after"), [SKIPPED, SKIPPED]),
    "fan-out": (lambda: fan_out([1, 2]), 1.5),
    "empty fan-out": (lambda: fan_out([]), 0),
    "fan-out over None": (lambda: fan_out(None), 0),
    "fan-out over a number": (lambda: fan_out(5), SKIPPED),
    "fan-out over a map": (lambda: (flow := mw.Workflow()).map(t.echo, flow.map(t.echo, [[1]]).output), TypeError),
    "empty workflow": (lambda: mw.Workflow().submit(), REFUSED),
    "invalid step": (lambda: chord([1], retries=-1), REFUSED),
    "ignored result": (t.save.submit, None),
    "ignored results of a map": (lambda: t.save.map([1, 2]), [None, None]),
    "output of an ignored result": (lambda: mw.Workflow().add(t.save).output, TypeError),
    "retry at a time": (lambda: t.retry_at.submit(datetime.now(UTC)), "retried"),
    "shared loop": (lambda: [t.has_first_loop.submit().result(PATIENCE) for _ in range(3)], [True] * 3),
    "plain function from asyncio": (lambda: asyncio.run(from_asyncio(t.own_loop)), "ran"),
    "children": (t.parent.submit, (True, "ZeroDivisionError")),
    "async children": (t.async_parent.submit, [True, "ran"]),
    "blocking submit in an async task": (t.blocking_parent.submit, [1, {}, {}]),
    "durable function": (lambda: with_message(t.durable_parent), ([1, {}, {}], "now")),
}


@pytest.mark.parametrize("name", CALLS)
def test_call(mode, name):
    call, expected = CALLS[name]
    assert outcome(call) == expected


@pytest.mark.parametrize("task", [t.end, t.aend], ids=["plain", "async"])
def test_endings(mode, task):
    expected = {
        "well": [1, {}, {}],
        "once": [2, {}, {}],
        "snooze": [2, {}, {}],
        "retry": [2, {}, {}],
        "always": ("failed", "OSError", "attempt 2"),
        "unlisted": ("failed", "KeyError", "1"),
        "permanent": ("failed", "mwqueue.Permanent", "attempt 1"),
        "exit": ("failed", "SystemExit", "3"),
    }
    assert {how: outcome(lambda how=how: task.submit(how)) for how in expected} == expected
    assert "cannot encode the result" in outcome(lambda: task.submit("unencodable"))[2]


def test_polling_task_submits_in_every_round(mode, tmp_path):
    assert t.poll.submit(str(tmp_path / "log")).result(PATIENCE) == 3


def test_workflow_hook_reports_an_early_step(mode, tmp_path):
    log = tmp_path / "log"
    flow = mw.Workflow(on_failure=t.note_failed_step, labels={"log": str(log)})
    flow.add(t.echo, flow.add(t.invert, 0).output)
    flow.submit()
    assert eventually(lambda: log.exists() and log.read_text()) == "invert ZeroDivisionError"


@pytest.mark.parametrize("again", [lambda wait: mw.Retry(after=wait), mw.Snooze], ids=["Retry", "Snooze"])
def test_time_of_the_next_attempt(again):
    assert again(datetime.now(UTC) + timedelta(days=1)).after == pytest.approx(86400, abs=PATIENCE)
    assert [again(wait).after for wait in (datetime(2020, 1, 1, tzinfo=UTC), -1, "1m30s", "5")] == [0, 0, 90, 5]
    with pytest.raises(ValueError, match="with a time zone"):
        again(datetime(2030, 1, 1))
    with pytest.raises(TypeError, match="invalid duration None"):
        again(None)


INVALID_OPTIONS = [
    *({"timeout": text} for text in ("10x", "-1s", "1w", "", "10 m")),
    *({"retries": number} for number in (-1, "3", 1.5, 1001, True)),
    *({"queue": name} for name in ("a b", "-a", "a" * 65)),
    *({"labels": labels} for labels in ({"a b": "c"}, {"a": "x" * 1024}, {"a": "\n"})),
    *({name: True} for name in ("successor", "join", "order_continue", "allow_failure", "finally_")),
    *({name: "1s"} for name in ("backoff", "debounce", "max_delay", "mem", "hold", "priority")),
    {"retries": 1, "backoff": "soon"},
    {"retries": 1, "at_most_once": True},
    {"priority": 101},
    {"key": "a", "unique": "a"},
    {"key": 5},
    *({name: "x" * 9000} for name in ("key", "unique", "name")),
    {"delay": "1s", "at": datetime(2030, 1, 1, tzinfo=UTC)},
    {"env": {"A=B": "c"}},
    {"cpus": -1},
    {"gpus": -1},
    {"need": {"a": -1}},
]
VALID_OPTIONS = [
    *({"timeout": value} for value in ("600", "1.5h", "1d12h", 600, 0)),
    *({"delay": value} for value in (-0.01, timedelta(days=-1))),
    {"retries": 1000, "backoff": "1s..10m"},
    {"retries": 0, "at_most_once": True},
    *({"retries": 1, "backoff": value} for value in (0, 0.0001, "0s", timedelta(0))),
    {"priority": -100, "name": "a b", "key_for": "1h", "delay": 0, "hold": False},
    {"labels": {"a/b.c": "ü"}},
    {"name": "x" * 4096, "key": "x" * 8192},
    {"unique": "modes", "debounce": "1ms", "max_delay": "1s"},
]


def test_options(mode):
    def submit(options):
        return outcome(lambda: t.echo.options(**options).submit("ran"))

    assert [options for options in INVALID_OPTIONS if submit(options) != REFUSED] == []
    assert [options for options in VALID_OPTIONS if submit(options) != "ran"] == []


def test_zero_retries_override_a_retry_policy(mode):
    once = t.end.options(retries=0)
    assert once.submit("once").exception(PATIENCE).remote_message == "attempt 1"
    assert once.options(retries=1).submit("once").result(PATIENCE)[0] == 2


def test_inline_mode_can_raise_failures():
    with mw.inline(raise_errors=True):
        assert t.end.submit("once").result()[0] == 2
        with pytest.raises(OSError, match="attempt 2"):
            t.aend.submit("always")
        for call in (
            lambda: t.invert.map([1, 0]),
            lambda: chord([0]),
            t.parent.submit,
            lambda: with_message(t.fails_after_message),
        ):
            with pytest.raises(ZeroDivisionError):
                call()
        flow = mw.Workflow()
        flow.add(t.invert.options(allow_failure=True), 0)
        flow.submit().result()
