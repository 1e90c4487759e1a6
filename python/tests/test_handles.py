"""Conditional cancellation, and timeouts for asyncio."""

import asyncio

import pytest
import tasks
from support import PATIENCE, started

import mwqueue as mw


@pytest.mark.parametrize("options", [{"queue": "unserved"}, {"delay": "1h"}, {"hold": True}])
def test_cancel_an_unstarted_task(cluster, options):
    handle = tasks.add.options(**options).submit(1)
    assert handle.cancel(unless_started=True)
    assert handle.status().state == "cancelled"
    assert not handle.cancel(unless_started=True)


@pytest.mark.parametrize("options", [{"queue": "unserved"}, {"delay": "1h"}, {"hold": True}])
def test_unless_running_cancels_a_waiting_task(cluster, options):
    for handle in tasks.add.options(**options).submit(1), tasks.add.options(**options).map([1, 2]):
        assert handle.cancel(unless_running=True)
        assert handle.status().state == "cancelled"
        assert not handle.cancel(unless_running=True)


def test_unless_running_spares_a_running_task(cluster, tmp_path):
    handle = tasks.block.submit(tmp_path)
    started(tmp_path)
    assert not handle.cancel(unless_running=True)
    (tmp_path / "go").touch()
    assert handle.result(PATIENCE) == 1


def test_cancel_spares_a_running_task(cluster, tmp_path):
    handle = tasks.block.submit(tmp_path)
    started(tmp_path)
    assert not asyncio.run(handle.acancel(unless_started=True))
    (tmp_path / "go").touch()
    assert handle.result(PATIENCE) == 1


def test_cancel_spares_a_task_that_starts_after_the_first_check(cluster, tmp_path, monkeypatch):
    handle = tasks.block.options(hold=True).submit(tmp_path)
    http = cluster._backend.http
    stream = http.stream

    def start_first(*arguments):
        monkeypatch.undo()
        handle.release()
        started(tmp_path)
        return stream(*arguments)

    monkeypatch.setattr(http, "stream", start_first)
    assert not handle.cancel(unless_started=True)
    (tmp_path / "go").touch()
    assert handle.result(PATIENCE) == 1


@pytest.mark.parametrize("failing", [["cancel"], ["cancel", "release"]])
def test_failed_cancel_releases_the_task_or_reports_the_hold(cluster, monkeypatch, failing):
    handle = tasks.add.options(queue="unserved").submit(1)
    http = cluster._backend.http
    stream = http.stream

    def fail(method, path, body):
        if body["action"] in failing:
            raise mw.Unavailable("outage")
        return stream(method, path, body)

    with monkeypatch.context() as patch, pytest.raises(mw.Unavailable) as raised:
        patch.setattr(http, "stream", fail)
        handle.cancel(unless_started=True)
    is_reported = f"mw release {handle.id}" in str(getattr(raised.value, "__notes__", ()))
    assert is_reported == (handle.status().state == "held") == ("release" in failing)
    handle.cancel()


def test_unless_started_needs_a_single_task(cluster):
    flow = mw.Workflow()
    flow.add(tasks.add, 1)
    for handle in tasks.add.map([1, 2]), flow.submit():
        with pytest.raises(mw.Error, match="only to a single task"):
            handle.cancel(unless_started=True)


@pytest.mark.parametrize("timeout", [0, 0.05])
def test_aresult_timeout_leaves_the_task_alone(cluster, timeout):
    async def main():
        handle = await tasks.add.options(hold=True).asubmit(1)
        with pytest.raises(TimeoutError):
            await handle.aresult(timeout)
        await handle.arelease()
        return await handle.aresult(timeout=PATIENCE)

    assert asyncio.run(main()) == 2
