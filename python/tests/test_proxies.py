"""A proxy's own response is never an answer of mw, and a worker that has registered treats it as an outage."""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import ssl
import threading
import time
from collections import Counter

import proxied_tasks as tasks
import pytest
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue._base.config import Login
from mwqueue._base.http import Interrupted, Transport
from mwqueue._remote.watcher import Watcher
from mwqueue.testing import Worker

PAGE = "text/html", b"<html>\nBack soon\n</html>\n"
FOREIGN_JSON = "application/json", b'{"type": "about:blank", "code": "lease_expired", "error": "no backend"}\n'
EMPTY = "", b""
MARK = {"Mw-Master": "true"}
POLICY_OF_160 = {"Content-Security-Policy": "default-src 'none'; sandbox, frame-ancestors 'self'"}


class Proxy(http.server.ThreadingHTTPServer):
    """Forwards each request, unless `intercept` returns a status, a media type, a body and optional headers."""

    def __init__(self, master):
        super().__init__(("127.0.0.1", 0), Handler)
        self.master, self.url = master, f"http://127.0.0.1:{self.server_port}"
        self.intercept = lambda route, body: None
        self.replaces_errors = False  # like nginx with proxy_intercept_errors
        self.mark = MARK  # the headers of a forwarded response
        self.error_status = 0  # if set, also replaces an error's status


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        route = os.path.basename(self.path.partition("?")[0])
        with contextlib.suppress(OSError):
            status, media_type, data, *headers = self.server.intercept(route, body) or self.forward(body)
            self.send_response_only(status)
            for name, value in dict(*headers).items():
                self.send_header(name, value)
            self.send_header("Content-Type", media_type)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

    def forward(self, body):
        with contextlib.closing(http.client.HTTPConnection(self.server.master.removeprefix("http://"))) as master:
            master.request(self.command, self.path, body, dict(self.headers))
            response = master.getresponse()
            if self.server.replaces_errors and response.status >= 400:
                return self.server.error_status or response.status, *PAGE
            return response.status, response.getheader("Content-Type", ""), response.read(), self.server.mark

    do_GET = do_POST = do_PUT = do_DELETE = respond


@pytest.fixture
def proxy(mw_dev):
    with Proxy(mw_dev.url) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def start(mw_dev, mw_client, proxy, queue):
    env = mw_dev.env | {"MW_URL": proxy.url}
    return lambda slots=1: Worker(["proxied_tasks", f"-c{slots}", f"--queue={queue}"], env)


@pytest.mark.parametrize("content", [PAGE, FOREIGN_JSON, EMPTY], ids=["page", "json", "empty"])
def test_every_foreign_response_is_an_outage(proxy, content):
    transport = Transport(Login(proxy.url, "token"), 0, outlasts_proxy=True)
    routes = "fetch", "heartbeat", "reports", "journal", "origin", "entries", "expire"
    for status in 200, 302, 400, 401, 403, 404, 408, 429, 500:
        proxy.intercept = lambda route, body, status=status: (status, *content)
        for route in routes:
            with pytest.raises(Interrupted), transport.open("POST", f"/remote-workers/w/{route}") as response:
                response.document()
        with pytest.raises(Interrupted), transport.open("POST", "/tasks/wait") as response:
            list(response.frames())
        with pytest.raises(Interrupted):
            transport.open("GET", "/tasks/task-0000000001/result")


@pytest.mark.parametrize("mark", [MARK, POLICY_OF_160], ids=["marked", "1.6.0"])
@pytest.mark.parametrize("page", [(200, *PAGE), (200, "application/json", b"{}"), (204, *EMPTY)])
def test_a_call_outlasts_a_maintenance_page(proxy, mw_dev, mw_client, queue, mark, page):
    proxy.mark, pages = mark, [page, page]
    with mw.Client(f"{proxy.url}/{queue}", mw_dev.env["MW_TOKEN"]) as client:
        handle = client.command("true", hold=True)
        proxy.intercept = lambda route, body: pages.pop() if pages else None
        assert handle.cancel()
    assert mw_client.attach(handle.id).status().state == "cancelled"


def test_the_last_error_names_the_missing_header(proxy, mw_dev, queue):
    proxy.mark = {}
    client = mw.Client(f"{proxy.url}/{queue}", mw_dev.env["MW_TOKEN"], retry_for=0)
    with client, pytest.raises(mw.Unavailable, match=r"status 200 .* Mw-Master"):
        client.request("GET", "/whoami")


@pytest.mark.parametrize("answered", [0, 1], ids=["slow master", "failed host"])
def test_a_slow_submit_is_hedged_and_takes_either_response(proxy, mw_dev, queue, answered):
    positions, both_sent, done = itertools.count(), threading.Barrier(2), threading.Event()

    def hold(route, body):
        if route != "tasks":
            return None  # After a submit, the client looks for a worker.
        position = next(positions)
        both_sent.wait(PATIENCE)
        if position != answered:
            done.wait(PATIENCE)
            return 504, *PAGE

    proxy.intercept = hold
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=3) as client, contextlib.ExitStack() as cleanup:
        cleanup.callback(done.set)
        assert tasks.text.options(queue=queue).using(client).submit(1).id
    assert next(positions) == 2


def delay_first_request(proxy, second):
    """Make the master slow for the first request. Later requests get `second`. Returns the requested routes."""
    routes = []

    def hold(route, body):
        if route == "sign-in":  # the version check
            return None
        routes.append(route)
        return second if len(routes) > 1 else time.sleep(1.3)

    proxy.intercept = hold
    return routes


@pytest.mark.parametrize(("status", "code"), [(409, "unresolved"), (409, "key_used"), (429, "full"), (502, "")])
def test_an_error_of_the_second_request_does_not_fail_a_slow_submit(proxy, mw_dev, queue, status, code):
    problem = json.dumps({"status": status, "code": code}).encode()
    routes = delay_first_request(proxy, (status, "application/problem+json", problem, MARK if code else {}))
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=3) as client:
        assert tasks.text.options(queue=queue).using(client).submit(1).id
    assert routes.count("tasks") == 2 or status == 502  # Only an outage leads to further requests.


@pytest.mark.parametrize("first", [None, 429], ids=["failed host", "refusal"])
def test_a_hedged_submit_is_repeated_after_an_outage_of_the_second_request(proxy, mw_dev, queue, first):
    positions, second_sent, done = itertools.count(), threading.Event(), threading.Event()

    def hold(route, body):
        position = next(positions) if route == "tasks" else None
        if position == 0:
            (second_sent if first else done).wait(PATIENCE)
            return 429, "application/problem+json", b'{"status": 429, "code": "full"}', MARK
        if position == 1:
            second_sent.set()
            return 502, *PAGE

    proxy.intercept = hold
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=6) as client, contextlib.ExitStack() as cleanup:
        cleanup.callback(done.set)
        assert tasks.text.options(queue=queue).using(client).submit(1).id


def test_a_success_of_the_second_request_overrides_an_error_of_the_first(proxy, mw_dev, queue):
    positions, both_sent = itertools.count(), threading.Barrier(2)

    def hold(route, body):
        position = next(positions) if route == "tasks" else None
        if route == "tasks":
            both_sent.wait(PATIENCE)
        full = 429, "application/problem+json", b'{"status": 429, "code": "full"}', MARK
        return full if position == 0 else None

    proxy.intercept = hold
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=3) as client:
        assert tasks.text.options(queue=queue).using(client).submit(1).id


@pytest.mark.parametrize("call", ["request", "unique", "key_for", "large"])
def test_other_slow_calls_are_sent_once(proxy, mw_dev, queue, call):
    routes = delay_first_request(proxy, None)
    options = {"unique": {"unique": queue}, "key_for": {"key": queue, "key_for": 1}}.get(call, {})
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=3) as client:
        if call == "request":
            client.request("POST", "/tasks", {"run": "true", "queue": queue})
        else:
            tasks.text.options(queue=queue, **options).using(client).submit("x" * 70_000 if call == "large" else 1)
    assert routes.count("tasks") == 1


@pytest.mark.parametrize("status", [409, 502, 200])
def test_a_replaced_error_fails_no_other_submit(proxy, mw_dev, queue, status):
    proxy.replaces_errors, proxy.error_status = True, status
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"], retry_for=PATIENCE) as client:
        calls = [tasks.text.options(queue=queue, key=f"{queue}-{n}").prepare(n) for n in range(8)]
        [first] = mw.submit_all(calls[3:4], client=client)
        ids = [handle.id for handle in mw.submit_all(calls, client=client)]
    assert ids[3] == first.id
    assert len(set(ids)) == len(calls)


@pytest.mark.parametrize("page", [(403, *PAGE), (413, *EMPTY), (200, *PAGE), (200, "application/json", b"{}\n")])
def test_calls_that_a_proxy_refuses_only_together_succeed(proxy, start, mw_dev, queue, page):
    def refuse_shared(route, body):
        return page if max(body.count(b'"handler"'), body.count(b'"stamp"'), body.count(b'"outcome"')) > 2 else None

    proxy.intercept = refuse_shared
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"]) as client:
        handles = mw.submit_all([tasks.text.options(queue=queue).prepare(n) for n in range(8)], client=client)
        outcomes = client._backend.watch([handle._ref for handle in handles])
        with start():
            assert [outcome.result(PATIENCE)["state"] for outcome in outcomes] == ["done"] * 8


@pytest.mark.parametrize("page", [(403, *PAGE), (302, *EMPTY)])
def test_a_refused_submit_fails_no_other_submit(proxy, mw_dev, queue, page):
    proxy.intercept = lambda route, body: page if b"forbidden" in body else None
    with mw.Client(proxy.url, mw_dev.env["MW_TOKEN"]) as client:
        requests = [{"handler": "unserved", "queue": queue, "run": text} for text in ("a", "forbidden", "b", "c")]
        failures = [future.exception(PATIENCE) for future in client._backend.submit(requests)]
    assert [failure is not None for failure in failures] == [False, True, False, False]


def test_a_rejected_wait_fails_no_other_wait(mw_client):
    refs = [{"id": mw_client.command("true").id} for _ in range(4)]
    invalid, *valid = Watcher(mw_client._backend.http).watch([{"id": "task-9999999999999"}, *refs])
    assert invalid.exception(PATIENCE).code == "invalid"
    assert [outcome.result(PATIENCE)["state"] for outcome in valid] == ["done"] * 4


@pytest.mark.parametrize("status", [403, 503])
def test_a_refused_report_blocks_no_other_report(proxy, start, queue, status):
    proxy.intercept = lambda route, body: (status, *PAGE) if b"x" * 100 in body else None
    refused, *others = mw.submit_all(tasks.text.options(queue=queue).prepare(n) for n in (100, 1, 2, 3))
    with start(slots=2):  # The refused job keeps its slot.
        assert [handle.result(PATIENCE) for handle in others] == ["x", "xx", "xxx"]
        proxy.intercept = lambda route, body: None
        assert refused.result(PATIENCE) == "x" * 100


@pytest.mark.parametrize(("outlasts_proxy", "error"), [(True, Interrupted), (False, mw.ConfigError)])
def test_a_foreign_certificate(proxy, monkeypatch, outlasts_proxy, error):
    def reject(connection):
        raise ssl.SSLCertVerificationError("self-signed certificate")

    monkeypatch.setattr(http.client.HTTPSConnection, "connect", reject)
    login = Login(proxy.url.replace("http", "https"), "token")
    with pytest.raises(error):
        Transport(login, 0, outlasts_proxy=outlasts_proxy).open("GET", "/whoami")


@pytest.mark.parametrize("has_own_client", [False, True])
def test_a_worker_and_its_durable_functions_continue(proxy, start, mw_client, queue, has_own_client):
    responses, requests = [(404, *PAGE), (401, *FOREIGN_JSON), (200, *FOREIGN_JSON)], Counter()

    def fail_at_first(route, body):
        requests[route] += 1
        return responses[requests[route] - 1] if requests[route] <= len(responses) else None

    with start() as worker:
        proxy.intercept = fail_at_first
        assert tasks.parent.options(queue=queue).submit(queue, has_own_client).result(PATIENCE) == 100_000
        assert "expired" not in worker.log()
        instance = worker.log().partition("ready as ")[2].split()[0]
        mw_client.request("POST", f"/v1/remote-workers/{instance}/expire")
        eventually(lambda: worker.log().count("ready as ") == 2)
    assert requests.keys() >= {"fetch", "reports", "journal", "entries", "tasks", "keys", "messages", "remote-workers"}


@pytest.mark.parametrize("task", [tasks.refusal, tasks.durable_refusal], ids=["plain", "durable"])
def test_a_handler_gets_the_errors_that_a_proxy_replaces(proxy, start, queue, task):
    errors = {
        "status": "NotFound 404 no_task",
        "cancel": "NotFound 404 no_task",
        "cancel twice": "True False",
        "download": "NotFound 404 no_task",
        "delete": "NotFound 404 no_schedule",
        "reuse": "KeyUsed 409 key_used",
    }
    proxy.replaces_errors = True
    with start():
        assert {call: task.options(queue=queue).submit(call).result(PATIENCE) for call in errors} == errors


def test_a_size_limit_does_not_block_a_worker(proxy, start, queue):
    proxy.intercept = lambda route, body: (413, *FOREIGN_JSON) if len(body) > 4000 else None
    with start() as worker:
        large = mw.submit_all(tasks.text.options(queue=queue).prepare(5000) for _ in range(20))
        assert all("status 413" in str(handle.exception(PATIENCE)) for handle in large)
        loud = tasks.fail_loudly.options(queue=queue).submit(5000)
        assert loud.exception(PATIENCE).remote_message == "the cause"
        assert "a proxy has rejected this output" in loud.logs()
        assert tasks.text.options(queue=queue).map([500] * 50).result(PATIENCE) == ["x" * 500] * 50
        assert "expired" not in worker.log()


def test_a_wrong_url_fails_quickly(proxy, start):
    proxy.intercept = lambda route, body: (404, *PAGE)
    with pytest.raises(mw.Error, match=r"(?s)did not start.*404"):
        start()
    with pytest.raises(mw.APIError, match="check the URL") as caught:
        mw.Client(proxy.url, "token").command("true")
    assert not isinstance(caught.value, mw.NotFound)


def test_a_durable_function_can_catch_a_wrong_url(proxy, start, queue):
    proxy.intercept = lambda route, body: (404, *PAGE) if route == "tasks" else None
    with start():
        assert tasks.submit_to.options(queue=queue).submit(proxy.url + "/other").result(PATIENCE) == "not found"


def run_functions(queue, count):
    handles = mw.submit_all(tasks.three_steps.options(queue=queue).prepare(n) for n in range(count))
    assert [handle.result(PATIENCE) for handle in handles] == [3 * n for n in range(count)]


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_concurrent_functions_share_journal_requests(proxy, mw_dev, mw_client, queue, pool):
    requests = []
    with Worker(["proxied_tasks", "-c4", f"--pool={pool}", f"--queue={queue}"], mw_dev.env | {"MW_URL": proxy.url}):
        run_functions(queue, 1)  # Only the route journal creates a cluster's first journal.
        proxy.intercept = lambda route, body: requests.append((route, body))
        run_functions(queue, 20)
    sizes = [len(json.loads(body)["calls"]) for route, body in requests if route == "journal-calls"]
    lone_calls = sum(route in ("journal", "entries") for route, _ in requests)
    assert sum(sizes) + lone_calls == 20 * 4
    assert max(sizes) > 1


@pytest.mark.parametrize("page", [(404, *PAGE), (413, *EMPTY), (200, "application/json", b'{"results":[]}', MARK)])
def test_journal_calls_fall_back_to_their_own_routes(proxy, start, queue, page):
    proxy.intercept = lambda route, body: page if route == "journal-calls" else None
    with start(slots=2):
        run_functions(queue, 4)


def test_a_master_of_160_gets_only_the_fields_that_it_has(proxy, start, queue):
    def reject_new_fields(route, body):
        if any(b'"%b"' % name in body for name in (b"after", b"during", b"began", b"ended")):
            return 400, "application/problem+json", b'{"code": "invalid", "detail": "unknown field"}', POLICY_OF_160
        return None

    proxy.mark, proxy.intercept = POLICY_OF_160, reject_new_fields
    with start():
        assert tasks.overlapping.options(queue=queue).submit().result(PATIENCE) == 1


def test_only_jobs_with_the_field_share_journal_requests(proxy, start, queue, monkeypatch):
    def forward_without_field(handler, body, forward=Handler.forward):
        status, media_type, data, mark = forward(handler, body)
        return status, media_type, data.replace(b'"journal_calls":true', b'"journal_calls":false'), mark

    routes = []
    monkeypatch.setattr(Handler, "forward", forward_without_field)
    proxy.intercept = lambda route, body: routes.append(route)
    with start(slots=4):
        run_functions(queue, 8)
    assert [routes.count(route) for route in ("journal-calls", "journal", "entries")] == [0, 8, 8 * 3]


@pytest.mark.parametrize(
    ("task", "result"),
    [
        (tasks.pausing, [1, 2, 3, 3]),
        (tasks.pausing_concurrently, [True, True]),
        (tasks.pausing_after_a_running_step, [1, 1, 2]),
    ],
)
def test_a_function_pauses_for_memory(start, queue, monkeypatch, task, result):
    forward = Handler.forward

    def ask_to_pause(self, body):
        status, media_type, data, *headers = forward(self, body)
        if self.path.endswith(("/entries", "/journal-calls")):
            data = data.replace(b'"done":true', b'"done":true,"pause":true')
            data = data.replace(b'"kind":"child"', b'"kind":"child","pause":true')
        return status, media_type, data, *headers

    monkeypatch.setattr(Handler, "forward", ask_to_pause)
    with start():
        assert task.options(queue=queue).submit().result(PATIENCE) == result
