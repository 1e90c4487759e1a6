"""Functions, errors, arrays and workflows."""

import asyncio
import traceback
from datetime import date, datetime

import pytest
import tasks
from support import started
from tqdm import tqdm

import mwqueue as mw


def test_results(anywhere):
    assert tasks.add(1, 2) == tasks.add.submit(1, b=2).result() == tasks.add_async.submit(2).result() == 3
    point = tasks.Point(1, date(2026, 1, 1))
    assert tasks.shift.submit(point, 5, day=date.max).result() == [tasks.Point(6, date.max)]
    for value in None, "", [], {"value": 1}, {"other": 2}, "<\N{SNOWMAN}>":
        assert tasks.echo.submit(value).result() == value
    handles = mw.submit_all(tasks.add.prepare(n) for n in range(50))
    assert mw.gather(handles) == list(range(1, 51))
    assert tasks.add.attach(handles[4].id).result() == anywhere.attach(handles[4].id).result() == 5


def test_payloads_of_other_languages(anywhere):
    assert anywhere.call("tasks.add", {"a": 1, "b": 5}).result() == anywhere.call("tasks.add", 5).result() == 6
    assert anywhere.call("tasks.echo", {"x": 1, "day": "0001-01-01"}, returns=tasks.Point).result().day == date.min
    for payload, message in ({"a": 1, "c": 2}, "unexpected argument 'c'"), ({"b": 2}, "missing argument 'a'"):
        with pytest.raises(mw.TaskFailed, match=message):
            anywhere.call("tasks.add", payload).result()
    with pytest.raises(mw.ResultError, match="cannot convert 2 to Point"):
        anywhere.call("tasks.add", 1, returns=tasks.Point).result()


def test_remote_error(anywhere):
    handle = tasks.fail.submit("custom")
    with pytest.raises(mw.TaskFailed) as caught:
        handle.result()
    error = caught.value
    assert (error.task_id, error.state, error.remote_type) == (handle.id, "failed", "tasks.Rejected")
    assert error.remote_message == "first line\nsecond: line"
    assert error.remote_traceback.startswith("Traceback") and ", in fail\n" in error.remote_traceback
    assert ", in fail\n" in "".join(traceback.format_exception(error))


@pytest.mark.parametrize(
    ("kind", "remote_type", "attempts"),
    [
        ("custom", "tasks.Rejected", 3),
        ("permanent", "mwqueue.Permanent", 1),
        ("other", "KeyError", 1),
        ("exit", "SystemExit", 1),
        ("translated", "mwqueue.Permanent", 1),
        ("suppressed", "BufferError", 1),
    ],
)
def test_retry_policy_and_middleware(cluster, kind, remote_type, attempts):
    handle = tasks.fail.submit(kind)
    assert handle.exception().remote_type == remote_type
    assert handle.status().attempts == attempts
    assert handle.logs() == f"attempt {attempts}\n"


def test_snooze_uses_no_retry(anywhere):
    assert tasks.recover.submit().result() == 4


def test_unencodable_result_fails_the_task(anywhere):
    assert "cannot encode the result" in str(tasks.unencodable.submit().exception())


def test_idempotency_key(anywhere, queue):
    once = tasks.add.options(key=queue)
    assert once.submit(1).id == once.submit(1).id
    with pytest.raises(mw.KeyUsed):
        once.submit(2)


def test_mistakes_raise_in_the_caller(mw_inline):
    for mistake, message in [
        (lambda: mw.task(retrys=1), "unknown option 'retrys'; did you mean 'retries'"),
        (lambda: tasks.add.options(countdown=1), "did you mean 'delay'"),
        (lambda: tasks.add.options(at=datetime(2030, 1, 1)), "time zone"),
        (lambda: tasks.add.options(label="x"), "did you mean 'labels'"),
        (lambda: tasks.add.options(labels="x"), "labels must be a mapping"),
        (lambda: mw.progress(50), "from 0 to 1, not 50"),
        (lambda: tasks.add.options(timeout=-1), "timeout must be"),
        (lambda: tasks.add.submit(1, c=2), r"add\(\): got an unexpected keyword argument 'c'"),
        (lambda: tasks.add.submit(object()), "cannot encode object"),
        (lambda: tasks.add.map([1, 2], [1]), "shorter"),
        (lambda: mw.task(handler="tasks.add")(lambda: 1), "already used"),
        (lambda: mw_inline.attach("1/cancel"), "invalid task ID"),
    ]:
        with pytest.raises((TypeError, ValueError), match=message):
            mistake()
    with pytest.raises(AttributeError, match="use submit"):
        tasks.add.delay(1)


def test_labels(anywhere):
    assert tasks.labels.options(labels={"tenant": "acme"}).submit().result() == {"tenant": "acme"}


def test_name_debounce_and_webhook(cluster, queue):
    debounced = tasks.add.options(name="sum", unique=queue, max_delay="2h")
    first = debounced.options(debounce="1h").submit(1)
    second = debounced.options(debounce=0.01).submit(2)
    assert (second.result(), first.exception().state) == (3, "cancelled")
    assert second.status().details["spec"]["name"] == "sum"
    flow = mw.Workflow(labels={"tenant": "acme"}, unique=queue + "-flow", successor=True)
    step = flow.add(tasks.labels)
    assert flow.submit()[step].result() == {"tenant": "acme"}
    with pytest.raises(mw.APIError, match="allow"):
        tasks.add.options(webhook="https://hooks.invalid/mw", hold=True).submit(1)


def test_map(anywhere):
    array = tasks.add.map(range(200), b=10)
    assert len(array) == 200
    assert list(array) == array.result() == list(anywhere.attach_array(array.id)) == list(range(10, 210))
    assert list(tasks.add.map([1, 2], [10, 20])) == [11, 22]
    assert tasks.add.map([]).result() == []
    limited = tasks.add.options(max_running=1)
    assert limited.map([1, 2]).result() == [limited.submit(1).result(), 3]


def test_tqdm_shows_the_total(cluster, capsys):
    assert list(tqdm(tasks.add.map(range(3)))) == [1, 2, 3]
    with mw.Executor() as pool:
        assert list(tqdm(pool.map(abs, [-1, -2]))) == [1, 2]
    bars = capsys.readouterr().err
    assert "3/3" in bars and "2/2" in bars


def test_map_errors(anywhere):
    array = tasks.invert.map([1, 0, 2])
    results = dict(array.as_completed())
    assert (results[0], results[1].remote_type, results[2]) == (1, "ZeroDivisionError", 0.5)
    assert "1 / n" in results[1].remote_traceback
    with pytest.raises(mw.TaskFailed, match="division by zero"):
        array.result()


def test_map_streams_results_before_the_array_finishes(cluster, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir(), second.mkdir(), (first / "go").touch()
    array = tasks.block.map([first, second])
    results = iter(array)
    assert next(results) == 1
    started(second)
    assert array.progress() == mw.Progress(0.5, "1 of 2")
    assert array.cancel()
    with pytest.raises(mw.TaskCancelled):
        next(results)


@pytest.mark.parametrize("count", [0, 4])
def test_workflow(anywhere, count):
    flow = mw.Workflow("sums")
    numbers = flow.add(tasks.count_up, count)
    increased = flow.map(tasks.add, numbers.output)
    first = flow.add(tasks.total, increased.output)
    fixed = flow.map(tasks.add, [1, 2], b=first.output)
    second = flow.add(tasks.total, [first.output, flow.add(tasks.total, fixed.output).output])
    run = flow.submit()
    assert run[increased].result() == list(range(1, count + 1))
    assert run[second].result() == 3 * sum(range(count + 1)) + 3
    assert run.result() is None


def test_failed_workflow(anywhere):
    flow = mw.Workflow()
    broken = flow.add(tasks.invert, 0)
    skipped = flow.add(tasks.echo, broken.output)
    cleanup = flow.add(tasks.add.options(after_failed=broken), 1)
    run = flow.submit()
    assert isinstance(run.exception(), mw.TaskFailed)
    assert run[broken].exception().remote_type == "ZeroDivisionError"
    assert run[skipped].exception().state == "skipped"
    assert run[cleanup].result() == 2
    with pytest.raises(TypeError, match="same workflow"):
        mw.Workflow().add(tasks.echo, broken.output)


def test_workflow_with_commands(cluster):
    flow = mw.Workflow()
    number = flow.command("printf 12 > $MW_RESULT")
    echoed = flow.add(tasks.echo, number.output)
    assert flow.submit()[echoed].result() == "12"


def test_asyncio(anywhere):
    async def main():
        handles = await asyncio.gather(*(tasks.add_async.asubmit(n) for n in range(100)))
        assert await asyncio.gather(*handles) == list(range(1, 101))
        array = await tasks.add.amap([1, 2])
        assert [n async for n in array] == await array == [2, 3]
        with pytest.raises(mw.TaskFailed):
            await (await tasks.invert.asubmit(0))

    asyncio.run(main())
