"""Commands, schedules, configuration, threads, fork and network faults."""

import asyncio
import contextlib
import http.client
import http.server
import json
import multiprocessing
import os
import re
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta

import pytest
import tasks
from support import PATIENCE, eventually, run, started

import mwqueue as mw
from mwqueue.testing import find_mw


def test_command(mw_client, tmp_path):
    handle = mw_client.command(
        "cat; echo oops >&2; printf $A > $MW_RESULT; echo hi > 'a b#'", stdin="in", env={"A": "1"}
    )
    assert b"".join(handle.follow_logs()) == b"in"
    assert (handle.result(), handle.logs(), handle.logs("stderr")) == ("1", "in", "oops\n")
    assert (handle.files(), handle.read_file("a b#")) == (["a b#"], b"hi\n")
    handle.download("a b#", tmp_path / "copy")
    assert (tmp_path / "copy").read_text() == "hi\n"
    with pytest.raises(mw.NotFound):
        handle.read_file("missing")
    with pytest.raises(mw.TaskFailed, match="exit code 3"):
        mw_client.command(["sh", "-c", "exit 3"]).result()
    assert list(mw_client.map_command("printf %s {} > $MW_RESULT", ["a b", "c"])) == ["a b", "c"]


def test_hold_timeout_and_cancel(cluster):
    held, other = mw.submit_all([tasks.add.options(hold=True).prepare(1)] * 2)
    for timeout in 0, 0.01:
        with pytest.raises(TimeoutError):
            held.result(timeout)
    assert (held.done(), held.status().state, held.progress()) == (False, "held", None)
    dependent = tasks.add.options(after=held, delay=timedelta(milliseconds=1)).submit(5)
    held.release()
    assert (held.result(), dependent.result(), cluster.attach(held.id).cancel()) == (2, 6, False)
    assert other.cancel()
    assert isinstance(other.exception(), mw.TaskCancelled)
    with pytest.raises(mw.NotFound):
        cluster.attach(999_999_999).result()


def test_progress(cluster, tmp_path):
    async def main():
        handle = await tasks.block.asubmit(tmp_path)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(handle, 0.01)
        seen = []
        async for progress in handle.afollow_progress(0.01):
            seen.append(progress)
            (tmp_path / "go").touch()
        assert (seen, await handle) == ([mw.Progress(0.5, "started")], 1)

    asyncio.run(main())


def test_progress_is_followed_while_the_worker_is_unreachable(cluster, tmp_path, monkeypatch):
    handle = tasks.block.submit(tmp_path)
    errors, progress = [mw.APIError("connection refused", "worker_unreachable", 502)], type(handle).progress

    def fail_once(self):
        if errors:
            raise errors.pop()
        return progress(self)

    monkeypatch.setattr(type(handle), "progress", fail_once)
    assert next(handle.follow_progress(0.01)) == mw.Progress(0.5, "started")
    (tmp_path / "go").touch()
    assert (handle.result(), errors) == (1, [])


def test_secrets_are_delivered_and_masked(cluster):
    cluster.request("PUT", "/v1/secrets/db", {"value": "hunter22"})
    handle = tasks.reveal.options(secrets={"PASSWORD": "db"}, env={"COLOR": "red"}).submit()
    assert (handle.result(), handle.logs()) == (["22retnuh", "red"], "the secret is ***\n")
    assert "masked_stdout" in str(cluster.request("GET", f"/v1/tasks/{handle.id}"))


def test_go_client_and_worker(cluster, mw_dev, tmp_path):
    env = {**mw_dev.env, "PATH": os.defpath, "HOME": str(tmp_path)}
    assert run(find_mw(), "submit", "--handler=tasks.add", '{"a": 40, "b": 2}', env=env).strip() == "42"
    env = {"MW_SERVERS": re.search(r"MW_SERVERS=(\S+)", mw_dev.log())[1], "PATH": os.defpath, "HOME": str(tmp_path)}
    with subprocess.Popen([find_mw(), "worker", "--queue=go", "--handler=cat=/bin/cat"], env=env) as worker:
        try:
            point = tasks.Point(1, date.min)
            assert cluster.call("cat", point, returns=tasks.Point, queue="go").result() == point
        finally:
            worker.terminate()


def test_schedules(cluster):
    schedules = cluster.schedules
    schedules.put("often", "@every 1s", tasks.add.prepare(41), zone="Europe/Paris")
    assert tasks.add.attach(eventually(lambda: schedules.get("often").last_task_id)).result() == 42
    schedules.pause("often")
    assert [(each.name, each.paused) for each in schedules.list()] == [("often", True)]
    flow = mw.Workflow()
    flow.add(tasks.add, 1)
    schedules.put("often", "0 3 * * *", flow)
    schedules.resume("often")
    assert schedules.get("often").next_runs[0].hour == 3
    schedules.delete("often")
    with pytest.raises(mw.NotFound):
        schedules.get("often")


def test_invalid_task_fails_alone(cluster):
    with ThreadPoolExecutor(16) as threads:
        calls = [threads.submit(tasks.add.options(priority=1000 if n % 5 == 0 else 0).submit, n) for n in range(60)]
    for n, call in enumerate(calls):
        if n % 5 == 0:
            assert "priority" in str(call.exception())
        else:
            assert call.result().result() == n + 1


def test_same_key_twice_in_one_batch(cluster, queue):
    first, second = mw.submit_all([tasks.add.options(key=queue).prepare(1)] * 2)
    assert first.id == second.id


def test_oversized_arguments_fail_without_retries(mw_client):
    with pytest.raises(ValueError, match="limit of 64 MiB"):
        tasks.echo.submit("x" * (64 << 20))
    with pytest.raises(mw.APIError) as caught:  # The master responds before it has read the body.
        mw_client.request("POST", "/v1/tokens", {"name": "x" * (8 << 20)})
    assert caught.value.code == "too_large"


def test_large_values(cluster):
    large = "x" * 2_000_000
    assert tasks.echo.submit(large).result() == asyncio.run(tasks.echo.submit(large).aresult()) == large
    assert list(tasks.text.map([100_000, 1])) == ["x" * 100_000, "x"]
    flow = mw.Workflow()
    last = flow.add(tasks.echo, flow.add(tasks.text, len(large)).output)
    assert flow.submit()[last].result() == large
    with mw.Executor() as pool:
        assert pool.submit(str.upper, large).result() == large.upper()
        assert pool.submit(lambda: {}[large]).exception().args == (large,)


def test_slow_tasks_do_not_delay_other_waits(cluster):
    held = mw.submit_all([tasks.add.options(hold=True).prepare(1)] * 40)
    for handle in held:  # Each wait opens a stream, until the streams must be merged.
        with pytest.raises(TimeoutError):
            handle.result(0.005)
    assert tasks.add.submit(1).result() == 2
    for handle in held:
        handle.release()
    assert mw.gather(held) == [2] * 40


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_fork(cluster, tmp_path):
    pending = tasks.block.submit(tmp_path)
    started(tmp_path)
    with pytest.raises(TimeoutError):
        pending.result(0.01)

    def child(n):
        assert mw.gather(tasks.add.submit(n, i) for i in range(20)) == list(range(n, n + 20))
        (tmp_path / "go").touch()
        assert pending.result() == 1

    children = [multiprocessing.get_context("fork").Process(target=child, args=(n,)) for n in (100, 200)]
    for process in children:
        process.start()
    assert [tasks.add.submit(n).result() for n in range(20)] == list(range(1, 21))
    for process in children:
        process.join(PATIENCE)
        assert process.exitcode == 0
    assert pending.result() == 1


@contextlib.contextmanager
def lossy_proxy(url):
    """Forward each POST request, and drop its response."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):  # the version check
            self.send_error(404)

        def do_POST(self):
            with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"))) as master:
                master.request(
                    "POST", self.path, self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers)
                )
                statuses.append(master.getresponse().status)

    statuses = []
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", statuses
        finally:
            server.shutdown()


def test_lost_response_creates_no_duplicate(cluster, mw_dev, queue):
    with lossy_proxy(mw_dev.url) as (proxy, statuses):
        client = mw.Client(f"{proxy},{mw_dev.url}", mw_dev.token)
        assert tasks.add.using(client).options(name=queue).submit(1).result() == 2
    assert statuses == [201]
    assert len(cluster.request("GET", f"/v1/tasks?name={queue}")["tasks"]) == 1


def test_connection_errors(mw_dev):
    with pytest.raises(mw.APIError) as caught:
        mw.Client(mw_dev.url, "wrong").command("true")
    assert caught.value.code == "unauthenticated"
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(mw.Unavailable, match="cannot reach mw at"):
            mw.Client(f"http://127.0.0.1:{closed.getsockname()[1]}", "token", retry_for=0.05).command("true")
    with pytest.raises(mw.ConfigError, match="invalid URL"):
        mw.Client("localhost:7181", "token")


def test_discovery(mw_dev, monkeypatch, tmp_path):
    for name in "MW_URL", "MW_TOKEN":
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("MW_DATA", str(tmp_path))
    with pytest.raises(mw.ConfigError, match="mw dev"):
        mw.Client()
    monkeypatch.setenv("MW_DATA", str(mw_dev.directory))
    assert mw.Client().request("GET", "/v1/whoami")["name"] == "dev"
    token = mw.Client().request("POST", "/v1/tokens", {"name": "alice", "role": "user"})["token"]
    (tmp_path / "mw").mkdir()
    (tmp_path / "mw/login.json").write_text(json.dumps({"url": mw_dev.url, "token": token}))
    assert mw.Client().request("GET", "/v1/whoami")["name"] == "alice"
    with pytest.raises(mw.ConfigError, match="no token for"):  # A stored token goes only to its own URL.
        mw.Client(mw_dev.url + "/other")
