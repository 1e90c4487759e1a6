"""The worker's one entry per attempt. The tests of the Go and Node.js packages check the same outcomes."""

import asyncio
import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from itertools import product
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import logged_tasks as t
import pytest
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue._worker.pool import Pool
from mwqueue.testing import DevCluster

pytestmark = pytest.mark.usefixtures("patient_flush")

POOLS = ["process", "thread", "solo"]
Start = Callable[..., "subprocess.Popen[bytes]"]

JSON_LOG = """
import json, logging

class Lines(logging.Handler):
    def emit(self, record):
        with open("entries", "a") as file:
            file.write(json.dumps([record.levelname, self.format(record)]) + "\\n")

logging.getLogger("mwqueue.task").addHandler(Lines())
"""


@pytest.fixture(scope="module")
def mw_dev() -> Iterator[DevCluster]:
    """A cluster with a secret."""
    with DevCluster() as cluster:
        cluster.client().request("PUT", "/v1/secrets/db", {"value": "hunter22"})
        yield cluster


@pytest.fixture
def start(mw_client: mw.Client, tmp_path: Path, queue: str) -> Iterator[Start]:
    """A function that starts a worker with the given module `settings`. Its output is in the file `log`."""

    def start_worker(settings: str, *flags: str, **env: str) -> "subprocess.Popen[bytes]":
        (tmp_path / "settings.py").write_text(settings)
        env = os.environ | env | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        command = [sys.executable, "-m", "mwqueue", "worker", "settings", "logged_tasks", "-q", queue, *flags]
        with open(tmp_path / "log", "w") as file:
            worker = stack.enter_context(subprocess.Popen(command, env=env, cwd=tmp_path, stdout=file, stderr=file))
        stack.callback(worker.kill)
        return worker

    with contextlib.ExitStack() as stack:
        yield start_worker


def entries(directory: Path, task_id: str) -> list[str]:
    """Return a task's entries, except those of successes, as `LEVEL handler attempt [retry] [stack] cause`."""
    path, found = directory / "entries", []
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    for level, text in map(json.loads, lines):
        entry = re.match(rf"{re.escape(task_id)} \((\w+)\) (.*) \(attempt (\d+)(.*)\)", text)
        if entry and entry[2] != "succeeded":
            has_stack = "logged_tasks.py" in text and "Stopped" not in text  # A stop may precede the function's start.
            flags = " retry" * entry[4].endswith(", will be retried") + " stack" * has_stack
            found.append(f"{level} {entry[1]} {entry[3]}{flags} {entry[2]}")
    return found


def check(directory: Path, expected: dict[str, list[str]], worker: "subprocess.Popen[bytes]") -> None:
    """Stop the worker when it has logged enough, and compare the start of each entry."""
    eventually(lambda: all(len(entries(directory, each)) >= len(wanted) for each, wanted in expected.items()))
    worker.terminate()
    assert worker.wait(PATIENCE) == 0
    for task_id, wanted in expected.items():
        found = entries(directory, task_id)
        assert len(found) == len(wanted) and all(map(str.startswith, found, wanted)), (found, wanted)


@pytest.mark.parametrize("pool", POOLS)
def test_each_failure_has_one_entry(mw_client: mw.Client, start: Start, tmp_path: Path, queue: str, pool: str) -> None:
    def submit(task: Any, *args: object, **options: Any) -> Any:
        options = {"retries": 1, "backoff": "1ms", **options} if "at_most_once" not in options else options
        handles.append(task.options(queue=queue, **options).submit(*args))
        return handles[-1].id

    handles = list[Any]()
    worker = start(JSON_LOG, f"--pool={pool}", "-c2")
    failures = ["WARNING act 1 retry stack failed: ValueError: no", "ERROR act 2 stack failed: ValueError: no"]
    expected = {
        submit(t.act, "succeed"): [],
        submit(t.act, "snooze"): [],
        submit(t.act, "snooze", at_most_once=True): ["ERROR act 1 failed: the task's options forbid a snooze"],
        submit(t.act, "error"): failures,
        submit(t.act, "permanent"): ["ERROR act 1 stack failed: mwqueue.Permanent: no"],
        submit(t.act, "secret", secrets={"PASSWORD": "db"}): ["ERROR act 1 stack failed: mwqueue.Permanent: ***"],
        submit(t.block, timeout=0.1): ["WARNING block 1 retry timed out", "ERROR block 2 timed out"],
        submit(t.sleeper): ["ERROR sleeper"],  # On a busy machine, the sleep can end without a suspension.
    }
    for extra, wanted in [
        ({"handler": "act", "run": {"unknown": 1}}, ["WARNING act 1 retry failed", "ERROR act 2 failed"]),
        ({"handler": "block", "run": {}, "timeout": 0.1, "fail-on": "124"}, ["ERROR block 1 timed out"]),
    ]:
        expected[mw_client.request("POST", "/v1/tasks", {"queue": queue, "retries": 1, **extra})["id"]] = wanted
    if pool == "process":
        crashed = "failed: the task's process exited with code 3"
        expected[submit(t.act, "crash")] = [f"WARNING act 1 retry {crashed}", f"ERROR act 2 {crashed}"]
        expected[submit(t.act, "sigterm")] = ["WARNING act 1 retry"]
    array = t.act.options(queue=queue, retries=1, backoff="1ms").map(["succeed", "error"])
    expected |= {f"{array.id}.1": [], f"{array.id}.2": failures}
    for handle in handles:
        handle.exception(PATIENCE)
    check(tmp_path, expected, worker)
    assert "hunter22" not in (tmp_path / "entries").read_text() + (tmp_path / "log").read_text()


# The other pools kill their processes when the lease is lost, which can overtake an entry that is being written.
@pytest.mark.parametrize(("pool", "stop"), [*product(POOLS, ["cancellation", "shutdown"]), ("solo", "lost lease")])
def test_each_stop_has_one_entry(
    mw_client: mw.Client, start: Start, tmp_path: Path, queue: str, pool: str, stop: str
) -> None:
    worker = start(JSON_LOG, f"--pool={pool}", "-c2", "--drain-timeout=0")
    block = t.block.options(queue=queue)
    plain = block.submit(str(tmp_path / "a"))
    other = block.options(at_most_once=True).submit(str(tmp_path / "b"), stop == "cancellation")
    eventually(lambda: (tmp_path / "a").exists() and (tmp_path / "b").exists())
    expected = {plain.id: ["WARNING block 1 retry interrupted"], other.id: ["ERROR block 1 interrupted"]}
    if stop == "cancellation":
        expected = {plain.id: ["INFO block 1 cancelled"], other.id: ["ERROR block 1 stack cancelled"]}
        plain.cancel()
        other.cancel()
    elif stop == "shutdown":
        worker.terminate()
        assert worker.wait(PATIENCE) == 0
    else:
        instance = re.findall(r"ready as (\S+)", (tmp_path / "log").read_text())[0]
        mw_client.request("POST", f"/v1/remote-workers/{instance}/expire")
        plain.result(PATIENCE)
    check(tmp_path, expected, worker)


def test_an_expiry_has_one_entry(start: Start, tmp_path: Path, queue: str) -> None:
    worker = start(JSON_LOG, "-c1")
    block = t.block.options(queue=queue, expire="1s", retries=1)
    for _ in range(30):  # The task can expire before it starts.
        handle = block.submit(str(tmp_path / "started"))
        handle.exception(PATIENCE)
        if (tmp_path / "started").exists():
            break
    else:
        pytest.fail("no task has started before its expiry")
    check(tmp_path, {handle.id: ["ERROR block 1 expired"]}, worker)


@pytest.mark.parametrize("reason", ["timed_out", "cancelled", "interrupted"])
def test_a_stop_overrides_a_failure_that_has_an_entry(reason: str) -> None:
    listener, process = Mock(), Mock()
    start_process = Mock(return_value=process)
    job: Any = {"id": "job", "task": "task-0000000001", "handler": "act", "attempt": 1}

    async def fail_during_stop() -> None:
        pool = Pool(Mock(pool="thread", concurrency=1, grace=PATIENCE, test_log=False), listener, start_process)
        started = asyncio.create_task(pool.start())
        await asyncio.sleep(0)
        on_message = start_process.call_args.args[0]
        on_message(process, {"ready": ["act"]})
        await started
        pool.add([job])
        pool.stop("job", reason)
        on_message(process, {"report": {"id": "job", "outcome": "failed"}, "is_logged": True})

    asyncio.run(fail_during_stop())
    listener.on_report.assert_called_once_with({"id": "job", "outcome": reason})


@pytest.mark.parametrize("kind", ["process", "thread"])
def test_the_next_process_logs_a_job_that_was_killed_with_its_lease(kind: str) -> None:
    killed, replacement = Mock(), Mock()
    start_process = Mock(side_effect=[killed, replacement])
    job: Any = {"id": "job", "task": "task-0000000001", "handler": "act", "attempt": 1}

    async def lose_lease() -> None:
        pool = Pool(Mock(pool=kind, concurrency=1, grace=PATIENCE, test_log=False), Mock(), start_process)
        started = asyncio.create_task(pool.start())
        await asyncio.sleep(0)
        on_message, on_exit = start_process.call_args.args
        on_message(killed, {"ready": ["act"]})
        await started
        pool.add([job])
        pool.stop("job", "revoked", immediately=True)
        on_exit(killed, -9)
        on_message(replacement, {"ready": ["act"]})

    asyncio.run(lose_lease())
    assert [call.args[0]["log"]["outcome"] for call in replacement.send.call_args_list] == ["interrupted"]


# The solo pool imports this code into the supervisor, where it stands for a proxy with a size limit.
PROXY_LIMIT = """
from mwqueue import APIError
from mwqueue._base.http import Transport

def limited(self, method, path, body, *rest, send=Transport.open, **options):
    if any("result" in report for report in (body or {}).get("reports", ())):
        raise APIError("too large", status=413)
    return send(self, method, path, body, *rest, **options)

Transport.open = limited
"""


def test_a_rejected_result_has_one_entry(mw_client: mw.Client, start: Start, tmp_path: Path, queue: str) -> None:
    worker = start(JSON_LOG + PROXY_LIMIT, "--pool=solo")
    task = {"handler": "act", "run": {"what": "large"}, "queue": queue}
    task_id = mw_client.request("POST", "/v1/tasks", task)["id"]
    check(tmp_path, {task_id: ["ERROR act 1 failed: the master rejected the result"]}, worker)


CONSOLE = {"class": "logging.StreamHandler"}
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {
        "stderr": CONSOLE,
        "stdout": CONSOLE | {"stream": "ext://sys.stdout"},
        "original": CONSOLE | {"stream": "ext://sys.__stderr__"},
        "errors": CONSOLE | {"level": "ERROR"},
        "file": {"class": "logging.FileHandler", "filename": "file"},
        "null": {"class": "logging.NullHandler"},
    },
}
LOGGERS = {name: {"handlers": [name]} for name in LOGGING["handlers"]} | {
    "mwqueue": {"handlers": ["stderr"]},
    "alone": {"handlers": ["stderr"], "propagate": False},
}


@pytest.mark.parametrize("pool", POOLS)
@pytest.mark.parametrize("setup", ["loggers", "root", "django"])
def test_no_record_appears_twice(start: Start, tmp_path: Path, queue: str, pool: str, setup: str) -> None:
    config = LOGGING | ({"root": {"handlers": ["stderr"]}} if setup == "root" else {"loggers": LOGGERS})
    names = [*LOGGERS, "stderr.child", "unconfigured", "django"]
    env = {"LOGGERS": " ".join(names), "DJANGO_SETTINGS_MODULE": "settings"}
    if setup == "django":  # Without DEBUG, a filter disables the console handler of the logger "django".
        worker = start(f"LOGGING = {config}", "--django", f"--pool={pool}", "-c1", **env)
    else:
        worker = start(f"import logging.config\nlogging.config.dictConfig({config})", f"--pool={pool}", "-c1", **env)
    handle = t.chatter.options(queue=queue).submit()
    assert isinstance(handle.exception(PATIENCE), mw.TaskError)
    worker.terminate()
    assert worker.wait(PATIENCE) == 0

    log, task_logs = (tmp_path / "log").read_text(), handle.logs() + handle.logs("stderr")
    for text in log, task_logs:
        assert {name: text.count(f"record of {name}.\n") for name in names} == dict.fromkeys(names, 1)
    assert log.count(f"{handle.id} (chatter) failed") == log.count("ready as") == 1


DEFAULT_HANDLER = """
import itertools, logging, logging.config, logging.handlers, queue, threading
from mwqueue._worker.default_log import DefaultHandler

logging.basicConfig(handlers=[DefaultHandler()], format="default %(message)s")
log = logging.getLogger("shop")
"""


def stderr_of(program: str) -> list[str]:
    command = [sys.executable, "-c", DEFAULT_HANDLER + program]
    env = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    ended = subprocess.run(command, env=env, capture_output=True, text=True, timeout=PATIENCE, check=True)
    return ended.stderr.splitlines()


def test_the_default_handler_does_not_wait_for_dict_config() -> None:
    program = """
log.warning("before")  # caches the level
with logging._lock:  # dictConfig holds this lock while it waits for the lock of each handler.
    thread = threading.Thread(target=log.warning, args=["during"], daemon=True)
    thread.start()
    thread.join(10)
    assert not thread.is_alive()
"""
    assert stderr_of(program) == ["default before", "default during"]


def test_a_filter_with_state_runs_once_per_record() -> None:
    program = """
calls, handler = itertools.count(), logging.StreamHandler()
handler.addFilter(lambda record: next(calls) % 2)
log.addHandler(handler)
log.warning("a")
log.warning("b")
"""
    assert stderr_of(program) == ["default a", "b"]


def test_a_record_that_another_handler_drops_is_printed() -> None:
    program = """
class Silent(logging.StreamHandler):
    def emit(self, record): pass

queued = logging.handlers.QueueHandler(queue.Queue())
queued.listener = logging.handlers.QueueListener(queued.queue, logging.StreamHandler())  # never started
log.handlers = [Silent(), queued]
log.warning("a")
"""
    assert stderr_of(program) == ["default a"]
