"""Streams with failing masters, connections and requests."""

import asyncio
import contextlib
import http.server
import itertools
import json
import os
import threading

import pytest
import stream_tasks as tasks
from support import PATIENCE, eventually, free_address, run
from test_chaos import Daemon
from test_proxies import MARK, PAGE, Proxy
from test_proxies import Handler as ProxyHandler

import mwqueue as mw
from mwqueue._base.http import Response
from mwqueue.testing import Worker, find_mw

ROUTE, QUEUE, PROBLEM = "stream-items", "proxied-streams", "application/problem+json"
END = b"event: end\ndata: {}\n\n"
SILENCE = object()


def event(cursor):
    return b'id: %d\ndata: {"cursor":"%d","attempt":1,"value":%d}\n\n' % (cursor, cursor, cursor)


def problem(status, code):
    return json.dumps({"type": f"urn:mw:problem:{code}", "status": status, "code": code, "detail": code}).encode()


def values(handle):
    return ["GAP" if item.gap else item.value for item in handle.stream()]


@contextlib.contextmanager
def scripted_stream(*responses, retry_for=PATIENCE):
    """Yield a handle, the queries of its requests, and an event that is set when it closes a silent connection.

    A response is a list of the body's parts, which can end with `SILENCE`.
    """
    remaining, queries, closed = list(responses), [], threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == "/v1/sign-in":  # the version check
                self.send_response_only(200)
                self.send_header("Mw-Master", "true")
                self.end_headers()
                return
            queries.append(self.path.partition("?")[2])
            self.send_response_only(200)
            self.send_header("Mw-Master", "true")
            self.send_header("Content-Type", "text/event-stream")
            self.end_headers()
            for part in remaining.pop(0) if len(remaining) > 1 else remaining[0]:
                if part is not SILENCE:
                    self.wfile.write(part)
                elif not self.rfile.read(1):
                    closed.set()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            client = mw.Client(f"http://127.0.0.1:{server.server_port}", "token", retry_for=retry_for)
            yield client.attach(42), queries, closed
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    "failure",
    [b"", event(2)[:-1], b"event: problem\ndata: %b\n\n" % problem(503, "not_ready")],
    ids=["closed", "cut off", "temporary error"],
)
def test_a_reader_reconnects_with_its_last_cursor(failure):
    first = [b"retry: 1000\n\n:\n\n", event(1), failure]
    with scripted_stream(first, [event(2).replace(b"\n", b"\r\n"), END]) as (handle, queries, _):
        assert values(handle) == [1, 2]
    assert queries == ["", "after=1"]


def test_a_reader_notices_a_silent_connection(monkeypatch):
    timeouts, events = [], Response.events

    def shorten_first_timeout(response):
        timeouts.append(response._connection.sock.gettimeout())
        if len(timeouts) == 1:
            response._connection.sock.settimeout(0.01)
        return events(response)

    monkeypatch.setattr(Response, "events", shorten_first_timeout)
    with scripted_stream([SILENCE], [event(1), END], retry_for=30) as (handle, _, closed):
        assert values(handle) == [1]
        assert closed.wait(PATIENCE)
    assert 10 < timeouts[0] <= 35  # A master sends a keep-alive every 10 seconds.


def test_a_reader_gives_up_after_its_time_for_retries():
    with scripted_stream([b"retry: 1000\n\n"], retry_for=0) as (handle, _, _), pytest.raises(mw.Unavailable):
        values(handle)


def test_a_final_error_ends_the_reader():
    failure = b"event: problem\ndata: %b\n\n" % problem(403, "forbidden")
    with scripted_stream([failure]) as (handle, queries, _), pytest.raises(mw.APIError, match="forbidden"):
        values(handle)
    assert len(queries) == 1


def test_leaving_the_loop_closes_the_connection():
    with scripted_stream([event(1), SILENCE]) as (handle, _, closed):
        for _ in handle.stream():
            break
        assert closed.wait(PATIENCE)


@pytest.mark.parametrize("how", ["break", "cancel"])
def test_leaving_an_async_loop_closes_the_connection_and_ends_its_thread(how):
    async def read(handle):
        async for _ in handle.astream():
            if how == "break":
                break
            asyncio.get_running_loop().call_later(0.05, asyncio.current_task().cancel)

    async def main(handle, closed):
        await asyncio.wait([asyncio.create_task(read(handle))])
        assert await asyncio.to_thread(closed.wait, PATIENCE)

    before = set(threading.enumerate())
    with scripted_stream([event(1), SILENCE]) as (handle, queries, closed):
        asyncio.run(main(handle, closed))
        eventually(lambda: all(each.name != "mwqueue-stream" for each in set(threading.enumerate()) - before))
    assert len(queries) == 1


@pytest.fixture(scope="module")
def workers_proxy(mw_dev):
    with Proxy(mw_dev.url) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            with Worker(["stream_tasks", "-c1", f"--queue={QUEUE}"], mw_dev.env | {"MW_URL": server.url}):
                yield server
        finally:
            server.shutdown()


@pytest.fixture
def proxy(workers_proxy, mw_client):
    """The proxy between a worker and its master."""
    yield workers_proxy
    workers_proxy.intercept = lambda route, body: None


def submit(task, *args):
    return task.options(queue=QUEUE).submit(*args)


def warnings(handle):
    return {each["code"]: each["message"] for each in handle.status().details["last"].get("warnings", ())}


def test_a_silent_task_sends_no_request(proxy):
    routes = []
    proxy.intercept = lambda route, body: routes.append(route)
    submit(tasks.emit_all, []).result(PATIENCE)
    assert routes
    assert ROUTE not in routes


@pytest.mark.parametrize(
    "response", [(502, *PAGE), (429, *PAGE), (503, PROBLEM, problem(503, "unknown_outcome"), MARK)]
)
def test_a_lost_reply_duplicates_no_item(proxy, monkeypatch, response):
    bodies, forward = [], ProxyHandler.forward

    def lose_first_reply(self, body):
        reply = forward(self, body)
        if not self.path.endswith(ROUTE):
            return reply
        bodies.append(body)
        return response if len(bodies) == 1 else reply

    monkeypatch.setattr(ProxyHandler, "forward", lose_first_reply)
    handle = submit(tasks.emit_all, [1, 2, 3])
    assert values(handle) == [1, 2, 3]
    assert bodies[0] == bodies[1]
    assert not warnings(handle)


@pytest.mark.parametrize("response", [(413, *PAGE), (403, *PAGE), (500, PROBLEM, problem(500, "internal"), MARK)])
def test_refused_items_become_a_gap(proxy, tmp_path, response):
    proxy.intercept = lambda route, body: response if route == ROUTE and b'"value":1' in body else None
    handle = submit(tasks.gated, tmp_path, 3)
    items = handle.stream()
    for number, expected in enumerate([(0, False), (None, True), (2, False)]):
        (tmp_path / str(number)).touch()
        item = next(items)
        assert (item.value, item.gap) == expected
    handle.result(PATIENCE)
    assert not warnings(handle)


def test_items_that_the_memory_budget_refuses_are_not_sent_again(proxy):
    bodies, full = [], (429, PROBLEM, problem(429, "stream_full"), MARK)
    proxy.intercept = lambda route, body: bodies.append(body) or full if route == ROUTE else None
    submit(tasks.emit_all, [1]).result(PATIENCE)
    assert len(bodies) == 1


def test_the_master_adds_the_gap_that_was_refused(proxy):
    proxy.intercept = lambda route, body: (403, *PAGE) if route == ROUTE else None
    assert values(submit(tasks.emit_all, [1])) == ["GAP"]


def test_items_precede_entries_and_reports(proxy):
    requests, failures = [], itertools.count()

    def delay_items(route, body):
        if route == ROUTE and next(failures) % 4 != 3:
            return 502, *PAGE
        if route == ROUTE or b'"answer"' in body or b'"outcome"' in body:
            requests.append("report" if route in ("fetch", "reports") else route)

    proxy.intercept = delay_items
    assert values(submit(tasks.answer_once)) == ["token", "end"]
    assert requests[:4] == [ROUTE, "entries", ROUTE, "report"]


def test_emit_does_not_wait_for_the_master(proxy, tmp_path):
    proxy.intercept = lambda route, body: (502, *PAGE) if route == ROUTE and not (tmp_path / "end").exists() else None
    handle = submit(tasks.flood, 40, tmp_path / "end")
    eventually((tmp_path / "end").exists)
    assert values(handle)[-1][0] == 39


def test_the_reader_and_the_worker_fail_over(tmp_path):
    env, binary = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}, find_mw()
    address = r"(127\.0\.0\.1:[1-9]\d*)"
    with contextlib.ExitStack() as stack:

        def start(name, arguments, ready):
            daemon = Daemon(tmp_path / name, [binary, *arguments], env, ready)
            stack.callback(daemon.kill)
            return daemon, daemon.wait()

        _, env["MW_SERVERS"] = start("server", ["server", "--listen=127.0.0.1:0"], address)
        ready = f"(?i)api.*(http://{address})"
        (first, url), (_, other_url) = (start(n, ["master", "--api-listen", free_address()], ready) for n in "ab")
        token = run(binary, "token", "create", "test", "--role=admin", env=env).strip()
        login = {"MW_URL": f"{url},{other_url}", "MW_TOKEN": token}
        stack.enter_context(Worker(["stream_tasks", "-c1"], login))
        handle = tasks.gated.using(mw.Client(login["MW_URL"], token)).submit(tmp_path, 4)
        items = handle.stream()
        for number in range(4):
            (tmp_path / str(number)).touch()
            if number == 1:
                first.kill()
            item = next(items)
            assert (item.value, item.attempt) == (number, 1)
        assert list(items) == []
