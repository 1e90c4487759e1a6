"""Clients and workers refuse a master that is older than 1.6.0."""

import contextlib
import http.server
import json
import os
import subprocess
import sys
import threading
import uuid
from pathlib import Path

import pytest
from support import PATIENCE

import mwqueue as mw

MARK, POLICY_OF_160 = ("Mw-Master", "true"), ("Content-Security-Policy", "default-src 'none'; sandbox")
HTML = "Content-Type", "text/html"
SUPPORTED = 200, MARK, "{}"
PROXY_PAGE = 404, HTML, "<html>not found</html>"
BAD_GATEWAY = 502, HTML, "<html>bad gateway</html>"
REMEDY = "older than mw 1.6.0, which this client needs: upgrade the masters first"


def problem(status, code, header):
    document = {"type": f"urn:mw:problem:{code}", "status": status, "code": code, "detail": code}
    return 207, header, json.dumps(document)


OLD = problem(404, "no_route", POLICY_OF_160)


@contextlib.contextmanager
def master(*checks):
    """Yield a URL that answers the version checks with the given responses, and its requests. The last one repeats."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            is_check = self.path.endswith("/v1/sign-in")
            status, header, body = checks[min(requests.count("check"), len(checks) - 1)] if is_check else SUPPORTED
            requests.append("check" if is_check else "call")
            self.send_response_only(status)
            self.send_header(*header)
            self.end_headers()
            self.wfile.write(body.encode())

    requests = []
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            # The process remembers each accepted URL, and another test may have had the same port.
            yield f"http://127.0.0.1:{server.server_port}/{uuid.uuid4().hex}", requests
        finally:
            server.shutdown()


def call(url):
    with mw.Client(url, "token") as client:
        return client.request("GET", "/v1/whoami")


@pytest.mark.parametrize("check", [SUPPORTED, (200, POLICY_OF_160, "{}"), PROXY_PAGE, problem(500, "internal", MARK)])
def test_a_process_checks_each_url_once(check):
    with master(check) as (url, requests):
        assert call(url) == call(url) == {}
    assert requests == ["check", "call", "call"]


def test_an_old_master_gets_no_call_until_it_is_upgraded():
    with master(BAD_GATEWAY, OLD, SUPPORTED) as (url, requests):
        with pytest.raises(mw.ConfigError, match=REMEDY):
            call(url)
        assert requests == ["check", "check"]
        assert call(url) == {}


def test_a_url_that_ends_with_v1_is_not_taken_for_an_old_master():
    with master(OLD) as (url, _), pytest.raises(mw.ConfigError, match="remove /v1"):
        call(url + "/v1")


@pytest.mark.parametrize("page", [(200, HTML, "{}"), (200, POLICY_OF_160, '{"status": "maintenance"}')])
def test_a_maintenance_page_does_not_pass_the_check(page):
    with master(page, SUPPORTED) as (url, requests):
        call(url)
    assert requests == ["check", "check", "call"]


def test_a_worker_exits_with_the_remedy():
    with master(OLD) as (url, _):
        env = os.environ | {"MW_URL": url, "MW_TOKEN": "token", "PYTHONPATH": str(Path(mw.__file__).parents[1])}
        command = [sys.executable, "-m", "mwqueue", "worker", "tasks", "-c1"]
        done = subprocess.run(command, env=env, cwd=Path(__file__).parent, capture_output=True, timeout=PATIENCE)
    assert done.returncode == 1
    assert REMEDY in done.stderr.decode()
