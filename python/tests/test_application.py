"""An application's tests have the same results in the inline mode and on a worker with each pool."""

import asyncio
from datetime import UTC, datetime, timedelta

import application_tasks as t
import pytest
from support import PATIENCE, eventually, run

import mwqueue as mw
from mwqueue.testing import Worker, find_mw, skip_sleep

WITHOUT_REUSE = {"MW_PYTHON_REUSE_CHILDREN": "false"}


@pytest.fixture(scope="module", params=["inline", "process", "thread", "solo"])
def pool(request, mw_dev):
    if request.param == "inline":
        yield "mw_inline"
        return
    with Worker(["application_tasks", f"--pool={request.param}", "--queue=default"], mw_dev.env | WITHOUT_REUSE):
        yield "mw_client"


@pytest.fixture
def client(pool, request, monkeypatch):
    monkeypatch.setenv(*next(iter(WITHOUT_REUSE.items())))
    return request.getfixturevalue(pool)


def finished(handle):
    handle.exception(PATIENCE)
    return handle


def summary(handle):
    status = handle.status()
    assert status.id == handle.id and abs(status.submitted - datetime.now(UTC)) < timedelta(seconds=PATIENCE)
    return status.state, status.finished, status.attempts


@pytest.mark.parametrize(("failures", "state", "attempts"), [(0, "done", 1), (1, "done", 2), (2, "failed", 2)])
def test_a_finished_task(client, failures, state, attempts):
    handle = t.export.attach(finished(t.export.options(labels={"a": "b"}).submit(failures)).id)
    assert summary(handle) == (state, True, attempts)
    details = handle.status().details
    assert (details["spec"]["handler"], details["spec"]["labels"]) == ("application_tasks.export", {"a": "b"})
    assert [run["outcome"] for run in details["runs"]] == ["failed"] * (attempts - 1) + [state]
    assert (handle.progress(), list(handle.follow_progress())) == (None, [])
    assert handle.logs() == f"page {attempts}\n"
    assert b"".join(handle.follow_logs()).decode() == "".join(f"page {n + 1}\n" for n in range(attempts))
    stderr = handle.logs("stderr")
    assert stderr.startswith("slow disk\n") and ("OSError: attempt 2" in stderr) == (state == "failed")
    assert stderr.count(f"[{handle.id} application_tasks.export] WARNING shop: low on paper\n") == 1


def test_asyncio(client):
    async def poll():
        await (handle := await t.aexport.asubmit())
        return (await handle.astatus()).state, await handle.aprogress(), await handle.alogs()

    assert asyncio.run(poll()) == ("done", None, "async page\n")


def test_a_running_task(client):
    assert t.look_at_self.submit().result(PATIENCE) == ("running", False, 0, 0.25, "started")


def test_a_suspended_task(client):
    handle = t.approve.submit()
    eventually(lambda: handle.status().attempts)
    assert (summary(handle), handle.progress()) == (("waiting", False, 1), None)
    assert handle.status().suspended
    handle.cancel()
    assert summary(finished(handle))[:2] == ("cancelled", True)


def test_arrays_and_workflows(client):
    array = finished(t.export.map([0, 2]))
    assert (summary(array)[:2], array.progress()) == (("failed", True), mw.Progress(1, "2 of 2"))
    flow = mw.Workflow()
    last = flow.add(t.refresh, flow.add(t.export, 2).output)
    run = finished(flow.submit())
    assert [summary(run)[:2], summary(run[last])[:2]] == [("failed", True), ("skipped", True)]
    for handle in array, run:
        with pytest.raises(mw.APIError) as refusal:
            handle.logs()
        assert refusal.value.code == "invalid"


def test_listings_show_only_the_arguments(mw_client, queue):
    export = t.export.options(queue=queue)
    call = export.submit(failures=1)
    assert '(handler application_tasks.export) {"failures":1}\n' in run(find_mw(), "ps", "--queue", queue)
    assert "$has_results" in call.status().details["command"]  # JSON has the whole payload, as in 1.3.0.
    assert call.cancel()


def test_an_unknown_task(client):
    handle = client.attach(99999999)
    assert handle.progress() is None
    for method in handle.status, handle.logs:
        with pytest.raises(mw.NotFound):
            method()


def test_last_attempt(client, tmp_path):
    def answers(name, submit):
        finished(submit(str(tmp_path / name)))
        return [word == "True" for word in (tmp_path / name).read_text().split()]

    assert answers("task", lambda path: t.endings.submit(path, "sssffsf")) == [False] * 5 + [True] * 2
    assert answers("element", lambda path: t.endings.map([path], plan="fsff")) == [False] * 3 + [True]
    assert answers("once", lambda path: t.endings.options(retries=0).submit(path, "f")) == [True]
    assert t.progresses.submit().result(PATIENCE) == (True, False)


@pytest.mark.parametrize(("task", "children"), [(t.book, 9), (t.abook, 2), (t.book_by_default, 6)], ids=str)
def test_children_of_repeated_attempts(client, tmp_path, task, children):
    task.submit(str(tmp_path / "children")).result(PATIENCE)
    assert len(set((tmp_path / "children").read_text().split())) == children


def test_waking_up_repeats_no_child(client, tmp_path):
    skip_sleep(handle := t.book_and_sleep.submit(str(tmp_path / "children")))
    handle.result(PATIENCE)
    first, second = (tmp_path / "children").read_text().splitlines()
    assert first == second


def test_limits(client, queue):
    client.set_limit(queue, 1)
    assert t.refresh.options(need={queue: 1}).submit(7).result(PATIENCE) == 7
    for limit in -1, "", "1/w", "1/31d", "1/0s", "ten", 1.5, True:
        with pytest.raises(ValueError, match="invalid limit"):
            client.set_limit(queue, limit)


def test_limits_have_the_syntax_of_the_command(mw_client, queue):
    for limit in "0", "3", "10/s", "100/m", "1/d", "5/30s":
        asyncio.run(mw_client.aset_limit(queue, limit))
        assert {each["name"]: each["text"] for each in mw_client.request("GET", "/v1/limits")["limits"]}[queue] == limit


def test_invalid_reuse_settings(mw_inline, monkeypatch):
    with pytest.raises(TypeError, match="give the child a key"):
        mw.task(reuse_children=True)
    with pytest.raises(TypeError, match=r"pass it to @mwqueue\.task"):
        t.refresh.options(reuse_children=False)
    monkeypatch.setenv("MW_PYTHON_REUSE_CHILDREN", "never")
    with pytest.raises(ValueError, match="must be true or false"):
        t.refresh.submit()
