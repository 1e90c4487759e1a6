"""A worker that has registered treats the responses of a proxy as an outage."""

import contextlib
import http.client
import http.server
import os
import ssl
import threading
from collections import Counter

import proxied_tasks as tasks
import pytest
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue._base.config import Login
from mwqueue._base.http import Interrupted, Transport
from mwqueue.testing import Worker

PAGE = "text/html", b"<html>\nBack soon\n</html>\n"
FOREIGN_JSON = "application/json", b'{"type": "about:blank", "code": "lease_expired", "error": "no backend"}\n'
EMPTY = "", b""


class Proxy(http.server.ThreadingHTTPServer):
    """Forwards each request, unless `intercept` returns a status, a media type and a body for it."""

    def __init__(self, master):
        super().__init__(("127.0.0.1", 0), Handler)
        self.master, self.url = master, f"http://127.0.0.1:{self.server_port}"
        self.intercept = lambda route, body: None
        self.replaces_errors = False  # like nginx with proxy_intercept_errors


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        route = os.path.basename(self.path.partition("?")[0])
        with contextlib.suppress(OSError):
            status, media_type, data = self.server.intercept(route, body) or self.forward(body)
            self.send_response_only(status)
            self.send_header("Content-Type", media_type)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

    def forward(self, body):
        with contextlib.closing(http.client.HTTPConnection(self.server.master.removeprefix("http://"))) as master:
            master.request(self.command, self.path, body, dict(self.headers))
            response = master.getresponse()
            if self.server.replaces_errors and response.status >= 400:
                return response.status, *PAGE
            return response.status, response.getheader("Content-Type", ""), response.read()

    do_GET = do_POST = do_DELETE = respond


@pytest.fixture
def proxy(mw_dev):
    with Proxy(mw_dev.url) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def start(mw_dev, mw_client, proxy, queue):
    return lambda: Worker(["proxied_tasks", "-c1", f"--queue={queue}"], mw_dev.env | {"MW_URL": proxy.url})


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
    with pytest.raises(mw.NotFound):
        mw.Client(proxy.url, "token").command("true")


def test_a_durable_function_can_catch_a_wrong_url(proxy, start, queue):
    proxy.intercept = lambda route, body: (404, *PAGE) if route == "tasks" else None
    with start():
        assert tasks.submit_to.options(queue=queue).submit(proxy.url + "/other").result(PATIENCE) == "not found"
