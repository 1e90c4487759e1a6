"""Retries after a timeout, and the state of a worker after it has stopped a task."""

import asyncio
import os
import signal
import threading
from unittest.mock import Mock

import pytest
import stopped_tasks as tasks
from support import PATIENCE, eventually, is_dead

import mwqueue as mw
from mwqueue._worker import child
from mwqueue._worker.thread_calls import ThreadCalls


@pytest.fixture
def start(mw_worker, mw_client, queue, tmp_path, monkeypatch):
    monkeypatch.setenv("RECORDS", str(tmp_path))
    return lambda *flags: mw_worker("stopped_tasks", "-q", queue, *flags)


def recorded_pid(path):
    return int(eventually(lambda: path.exists() and path.read_text()))


def test_retry_timeouts(start, mw_client, queue):
    worker = start("-c2")

    def timeouts(handle):
        assert isinstance(handle.exception(PATIENCE), mw.TaskError)
        return worker.log().count(f"WARNING mwqueue.worker: {handle.id} ")

    once = tasks.not_retried.options(queue=queue)
    assert timeouts(tasks.retried.options(queue=queue).submit()) == 2
    assert timeouts(once.submit()) == 1
    assert timeouts(once.options(retries=0, backoff=None).submit()) == 1
    assert timeouts(once.map([1])) == 1
    flow = mw.Workflow()
    step = flow.add(once)
    assert timeouts(flow.submit()[step]) == 1
    assert tasks.fails_once.options(queue=queue).submit().result(PATIENCE) == "done"


@pytest.mark.parametrize("is_async", [False, True])
def test_a_stop_signal_that_overtakes_its_job_prevents_the_start(monkeypatch, is_async):
    async def arun(owns_loop):
        return {"outcome": "done"}

    channel, handlers = Mock(), {}
    channel.attempt.return_value = Mock(is_async=is_async, run=lambda: {"outcome": "done"}, arun=arun)
    with monkeypatch.context() as patch:
        patch.setattr(signal, "signal", handlers.__setitem__)
        runner = child._SerialRunner(channel)
    handlers[child.STOP_SIGNAL]()
    for job_id in "stopped", "next":
        runner.handle({"id": job_id})
    runner._loop.close()
    reports = [call.args for call in channel.report.call_args_list]
    assert reports == [("stopped", {"outcome": "returned"}), ("next", {"outcome": "done"})]


def test_the_solo_pool_repeats_a_stop_signal_that_has_no_effect(monkeypatch):
    channel, kill = Mock(), Mock()
    channel.attempt.return_value = Mock(is_async=False)
    channel.is_running = lambda job_id: job_id == "job" and kill.call_count < 2
    monkeypatch.setattr(signal, "signal", Mock())
    monkeypatch.setattr(signal, "pthread_kill", kill)
    runner = child.SoloRunner(channel)
    runner.handle({"id": "job"})
    runner.handle({"stop": "job"})
    runner._loop.call_soon_threadsafe(runner._loop.stop)
    eventually(lambda: kill.call_count == 2)
    kill.assert_called_with(threading.get_ident(), child.STOP_SIGNAL)


def test_a_stop_that_overtakes_its_thread_prevents_the_start():
    channel, attempt = Mock(), Mock(is_async=False, is_stopping=False)
    channel.attempt.return_value = attempt
    channel.note_stop = lambda _: attempt.configure_mock(is_stopping=True)
    runner = child._ConcurrentRunner(channel)
    runner._threads = Mock()
    runner.handle({"id": "job"})
    runner.handle({"stop": "job"})
    runner._loop.call_soon_threadsafe(runner._loop.stop)
    function, *arguments = runner._threads.submit.call_args.args
    function(*arguments)
    attempt.run.assert_not_called()
    assert isinstance(attempt.failure.call_args.args[0], mw.Stopped)
    channel.report.assert_called_once_with("job", attempt.failure.return_value)


@pytest.mark.parametrize("hangs_at_exit", [False, True])
def test_exit_handlers_run_for_a_bounded_time_after_a_stop(start, queue, tmp_path, request, hangs_at_exit):
    if not hangs_at_exit:
        request.getfixturevalue("patient_flush")
    start("-c1", "--grace=3600")
    handle = tasks.buffers.options(queue=queue).submit(hangs_at_exit)
    pid = recorded_pid(tmp_path / "started")
    handle.cancel()
    assert isinstance(handle.exception(PATIENCE), mw.TaskCancelled)
    assert hangs_at_exit or recorded_pid(tmp_path / "exported") == pid
    eventually(lambda: is_dead(pid))


def test_a_stopped_tasks_call_does_not_block_the_shared_thread(start, queue, tmp_path):
    start("--pool=thread", "--grace=0.1")
    handle = tasks.blocks_shared_thread.options(queue=queue).submit()
    pid = recorded_pid(tmp_path / "hangs")
    waiting = tasks.uses_shared_thread.options(queue=queue).submit()
    handle.cancel()
    assert waiting.result(PATIENCE) != pid
    eventually(lambda: is_dead(pid))


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_a_call_that_a_task_abandons_does_not_block_the_shared_thread(start, queue, tmp_path, pool):
    start("-c1", f"--pool={pool}", "--grace=0.1")
    tasks.abandons_shared_thread.options(queue=queue).submit().result(PATIENCE)
    assert tasks.uses_shared_thread.options(queue=queue).submit().result(PATIENCE) != recorded_pid(tmp_path / "hangs")


def test_a_call_that_blocks_nobody_lets_other_tasks_finish(start, queue, tmp_path):
    worker = start("--pool=thread", "--grace=3600")
    bystander = tasks.bystander.options(queue=queue).submit()
    handle = tasks.blocks_own_thread.options(queue=queue).submit()
    pid = recorded_pid(tmp_path / "hangs")
    assert recorded_pid(tmp_path / "started") == pid
    handle.cancel()
    eventually(lambda: "has outlived its task" in worker.log())
    assert tasks.uses_shared_thread.options(queue=queue).submit().result(PATIENCE) != pid
    (tmp_path / "go").touch()
    assert bystander.result(PATIENCE) == 1
    os.kill(pid, signal.SIGKILL)  # Its thread would last until the end of the grace period.


def test_a_call_that_blocks_nobody_is_no_reason_for_a_kill():
    calls, has_started, may_end = ThreadCalls(), threading.Event(), threading.Event()

    async def main():
        calls.track(asyncio.get_running_loop())
        call = asyncio.create_task(asyncio.to_thread(lambda: (has_started.set(), may_end.wait())))
        await asyncio.sleep(0)
        try:
            has_started.wait()
            call.cancel()
            await asyncio.wait([call])
            calls.end_job(None, was_stopped=True)
            return eventually(lambda: calls.remedy(grace=0))
        finally:
            may_end.set()

    assert asyncio.run(main()) == "replace"
