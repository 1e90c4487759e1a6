"""The worker as a developer runs it: its log, the reasons of stops, the debugger, and restarts of `mw dev`."""

import contextlib
import logging
import os
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import application_tasks as t
import pytest
from support import PATIENCE, daemon, eventually, free_address, run

import mwqueue as mw

LOGGING = """
import logging.config
logging.config.dictConfig({
    "version": 1,
    "formatters": {
        "ours": {
            "()": "logging.Formatter",
            "fmt": "OURS %(levelname)s %(mw_task_id)s %(mw_handler)s | %(message)s",
            "defaults": {"mw_task_id": "-", "mw_handler": "-"},
        }
    },
    "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": "ours"}},
    "root": {"handlers": ["stderr"], "level": "INFO"},
})
"""


@pytest.fixture
def start(tmp_path):
    """A function that starts a worker. Unlike `mw_worker`, it keeps the worker's stdin and its usual log."""

    def start_worker(*arguments):
        env = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        command = [sys.executable, "-m", "mwqueue", "worker", *arguments]
        with open(tmp_path / "log", "w") as file:
            worker = subprocess.Popen(command, env=env, cwd=tmp_path, stdin=subprocess.PIPE, stdout=file, stderr=file)
        stack.enter_context(worker)
        stack.callback(worker.kill)
        worker.log = (tmp_path / "log").read_text
        return worker

    with contextlib.ExitStack() as stack:
        yield start_worker


@pytest.mark.parametrize("pool", ["process", "thread", "solo"])
@pytest.mark.usefixtures("patient_flush")
def test_stops_and_log_entries(start, mw_client, queue, tmp_path, pool):
    def submit(task, *args, **options):
        return task.options(queue=queue, **options).submit(*args)

    def stop(task, name, **options):
        path = tmp_path / f"{task.__name__}-{name}"
        args = [] if task is t.astoppable else [pool != "thread"]  # A thread's blocking call cannot be interrupted.
        has_started = path.with_suffix(".started").exists
        handle = submit(task, str(path), *args, **options)
        eventually(lambda: has_started() or handle.done())
        return handle if has_started() else stop(task, name, **options)  # A timeout can precede the function's start.

    (tmp_path / "settings.py").write_text(LOGGING)
    worker = start("settings", "application_tasks", "-q", queue, f"--pool={pool}", "-c2", "--drain-timeout=0")
    expected = {
        submit(t.export, 1): ["WARNING failed: OSError: attempt 1 (1, will be retried)", "INFO succeeded (2)"],
        submit(t.export, 1, retries=0): ["ERROR failed: OSError: attempt 1 (1)"],
        submit(t.refuse): ["ERROR failed: mwqueue.Permanent: no (1)"],
    }
    if pool == "process":
        crashed = "failed: the task's process exited with code 3"
        expected[submit(t.crash)] = [f"WARNING {crashed} (1, will be retried)", f"ERROR {crashed} (2)"]
    for handle in expected:
        handle.exception(PATIENCE)
    for task in t.stoppable, t.astoppable:
        expected[handle := stop(task, "cancellation")] = ["INFO cancelled (1)"]
        handle.cancel()
        expected[stop(task, "timeout", timeout=0.3)] = ["ERROR timed out (1)"]
    for handle in expected:
        handle.exception(PATIENCE)
    interrupted = ["WARNING interrupted (1, will be retried)"]
    expected |= {stop(task, "shutdown"): interrupted for task in (t.stoppable, t.astoppable)}
    worker.terminate()
    assert worker.wait(PATIENCE) == 0

    reasons = {path.name: path.read_text() for path in tmp_path.glob("*stoppable-*") if not path.suffix}
    assert len(reasons) == 6 and all(name.endswith("-" + reason) for name, reason in reasons.items()), reasons
    for handle, entries in expected.items():
        lines = [line for line in worker.log().splitlines() if f"{handle.id} (" in line]
        entry = rf".*OURS (\w+) {handle.id} (\S+) \| {handle.id} \(\2\) (.*) \(attempt (\d), \d+\.\d{{3}}s(.*)\)"
        assert [re.sub(entry, r"\1 \3 (\4\5)", line) for line in lines] == entries
    assert f"OURS WARNING {next(iter(expected)).id} application_tasks.export | low on paper" in worker.log()
    assert "OURS WARNING own application_tasks.refuse | refusing" in worker.log()
    assert re.search(r"\d INFO mwqueue.worker: draining", worker.log())


@pytest.mark.parametrize("pool", ["process", "thread"])
@pytest.mark.usefixtures("patient_flush")
def test_a_failure_is_final_if_the_task_expires_in_its_backoff(start, mw_client, queue, tmp_path, pool):
    def submit(task, *args, **options):
        return task.options(queue=queue, **{"retries": 5, "expire": "1h", **options}).submit(*args)

    def entries(handle):
        entry = rf"OURS (\w+) {handle.id} .* \(attempt \d(?:, [\d.]+s)?(?:, (.*))?\)"
        return re.findall(entry, worker.log())

    (tmp_path / "settings.py").write_text(LOGGING)
    worker = start("settings", "application_tasks", "-q", queue, f"--pool={pool}", "-c2")
    final, retried = ("ERROR", "no time left for a retry"), ("WARNING", "will be retried")
    expected = {
        submit(t.export, 9, backoff="2h"): [final],
        submit(t.export, 9, backoff="30m"): [retried],
        submit(t.export, 1): [retried, ("INFO", "")],
        submit(t.retry_after, "2h"): [final],
        submit(t.retry_after, "30m", backoff="2h"): [retried],
        submit(t.astoppable, str(tmp_path / "reason"), timeout=0.1, backoff="2h"): [final],
        t.export.options(queue=queue, backoff="2h", expire="1h").map([9]): [final],
    }
    if pool == "process":
        expected[submit(t.crash, backoff="2h")] = [final]
    for handle, wanted in expected.items():
        eventually(lambda handle=handle, wanted=wanted: len(entries(handle)) >= len(wanted))
        assert entries(handle) == wanted
        handle.cancel()


SHIPPED = """
import logging, logging.handlers, queue, mwqueue as mw

@mw.task(handler="forward", queue={queue!r})
def forward(line):
    store.submit(line)

@mw.task(handler="store", queue={queue!r})
def store(line):
    with open("ledger", "a") as file:
        print(line, file=file)

@mw.task(handler="work", queue={queue!r})
def work():
    logging.info("working")

class Shipper(logging.Handler):
    def emit(self, record):
        forward.submit(record.getMessage())

handler = Shipper()
if {has_listener}:
    records = queue.Queue()
    logging.handlers.QueueListener(records, handler).start()
    handler = logging.handlers.QueueHandler(records)
logging.basicConfig(level="INFO", format="%(message)s", handlers=[handler])
"""


@pytest.mark.parametrize("has_listener", [False, True])
def test_shipping_logs_through_a_task_starts_no_chain(start, mw_client, queue, tmp_path, monkeypatch, has_listener):
    def shipped():
        return (tmp_path / "ledger").read_text().splitlines()

    (tmp_path / "shipped.py").write_text(SHIPPED.format(queue=queue, has_listener=has_listener))
    (tmp_path / "ledger").touch()
    if has_listener:  # Its thread outlives the attempts, so it must not use their tokens.
        fields = {"name": queue, "role": "worker"}
        monkeypatch.setenv("MW_WORKER_TOKEN", mw_client.request("POST", "/v1/tokens", fields)["token"])
    start("shipped", "-q", queue, "-c1")
    expected = []
    for _ in range(3):  # The entries of a chain would appear among those of the later rounds.
        handle = mw_client.call("work", {}, queue=queue)
        expected.extend(["working", f"{handle.id} (work) succeeded"])
        eventually(lambda: len(shipped()) >= len(expected))
    assert sorted(line.partition(" (attempt")[0] for line in shipped()) == sorted(expected)


@pytest.mark.parametrize("option", ["key", "unique"])
def test_a_key_from_a_logging_handler_matches_an_ordinary_submit(mw_client, queue, option):
    alert, handles = t.refresh.options(queue=queue, **{option: queue}), []
    handler = logging.Handler()
    handler.emit = lambda record: handles.append(alert.submit())
    handler.handle(logging.makeLogRecord({}))
    assert alert.submit().id == handles[0].id


DEBUGGED = """
import os, threading, mwqueue as mw

@mw.task(handler="child")
def child():
    return {}

@mw.task(handler="debugged")
def debugged(queue):
    secret = child.options(queue=queue).submit().result()
    breakpoint()
    return [secret, os.getpid(), threading.current_thread() is threading.main_thread()]
"""


def test_solo_pool_with_a_debugger_and_reloads(start, mw_client, queue, tmp_path):
    def edit(value):
        (tmp_path / "new").write_text(DEBUGGED.format(value))
        (tmp_path / "new").rename(tmp_path / "debugged.py")

    edit("(")
    worker = start("debugged", "--pool=solo", "--reload", "-q", queue)
    eventually(lambda: "waiting for a source file" in worker.log())
    edit(41)
    handle = mw_client.call("debugged", {"queue": queue}, queue=queue)
    eventually(lambda: "(Pdb)" in worker.log())
    worker.stdin.write(b"p 'secret is', secret + 1\ncontinue\n")
    worker.stdin.flush()
    assert handle.result(PATIENCE) == [41, worker.pid, True] and "('secret is', 42)" in worker.log()
    worker.terminate()
    assert worker.wait(PATIENCE) == 0


@pytest.mark.parametrize(
    ("argument", "code", "message"),
    [("--max-tasks-per-child=1", 2, "has no child processes"), ("missing", 1, "No module named 'missing'")],
)
def test_solo_pool_does_not_start(start, mw_client, argument, code, message):
    worker = start("--pool=solo", argument)
    assert worker.wait(PATIENCE) == code and message in worker.log()


@pytest.fixture
def no_queue(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("MW_") and name != "MW_BINARY"]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("MW_DATA", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))


def test_worker_and_client_survive_a_restart_of_mw_dev(start, no_queue, tmp_path):
    command = "dev", "--workers=1", "--listen=127.0.0.1:0", f"--api-listen={free_address()}"
    with daemon(*command, env=os.environ) as first:
        eventually((tmp_path / "state/dev-login.json").exists)
        worker, refresh = start("application_tasks", "-c1"), t.refresh.using(mw.Client())
        assert refresh.submit(1).result(PATIENCE) == 1
        t.stoppable.using(mw.Client()).submit(str(tmp_path / "reason"))
        eventually((tmp_path / "reason.started").exists)
        first.terminate()
        first.wait(PATIENCE)
    with daemon(*command, env=os.environ) as second:
        assert refresh.submit(2).result(PATIENCE) == 2 and worker.poll() is None
        second.terminate()
        second.wait(PATIENCE)


def test_local_login_reaches_only_its_master(no_queue, tmp_path):
    address = free_address()
    with daemon("dev", "--workers=1", "--listen=127.0.0.1:0", f"--api-listen={address}", env=os.environ) as dev:
        eventually((tmp_path / "state/dev-login.json").exists)
        refresh = t.refresh.using(mw.Client(retry_for=0))
        dev.terminate()
        dev.wait(PATIENCE)
    host, port = address.split(":")
    with ThreadPoolExecutor() as pool, socket.create_server((host, int(port))) as other_program:
        submit = pool.submit(refresh.submit, 1)
        other_program.settimeout(PATIENCE)
        with other_program.accept()[0] as connection:
            assert connection.recv(1) == b"\x16"  # A TLS handshake precedes the token.
    assert isinstance(submit.exception(), mw.Error)


@pytest.mark.parametrize("has_url", [False, True])
def test_task_verifies_a_master_that_is_stopped(start, no_queue, tmp_path, monkeypatch, has_url):
    address, marker = free_address(), tmp_path / "marker"
    with daemon("dev", "--workers=1", "--listen=127.0.0.1:0", f"--api-listen={address}", env=os.environ) as dev:
        eventually((tmp_path / "state/dev-login.json").exists)
        if has_url:
            monkeypatch.setenv("MW_URL", f"http://{address}")
        start("application_tasks", "-c1")
        t.report_pin.using(mw.Client()).submit(str(marker))
        eventually(marker.exists)
        dev.terminate()
        dev.wait(PATIENCE)
    marker.unlink()
    eventually(lambda: marker.exists() and "BEGIN CERTIFICATE" in marker.read_text())


def test_configuring_needs_no_queue(no_queue):
    program = """
import os, mwqueue as mw
mw.set_default_client(retry_for=5)
with mw.inline() as inline:
    mw.set_default_client(retry_for=4)
    assert mw.default_client() is inline
os.environ.update(MW_URL="http://127.0.0.1:1", MW_TOKEN="token")
print(mw.default_client()._backend.http.retry_for)
"""
    env = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    assert run(sys.executable, "-c", program, env=env) == "4\n"
