"""Writes whose response is lost because the master dies."""

import contextlib
import http.client
import http.server
import json
import socket
import ssl
import threading

import pytest

import mwqueue as mw

LOST = None
SUCCESS = (200, {})
FINISHED = (409, {"code": "finished"})
NOT_FOUND = (404, {"code": "no_schedule"})


@contextlib.contextmanager
def scripted_master(*responses):
    """Yield a URL that returns the responses in order, and the list of remaining responses.

    The server closes every connection after one request, without announcing that to the client.
    """

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def respond(self):
            self.close_connection = True
            is_version_check = self.path == "/v1/sign-in"
            if response := (200, {}) if is_version_check else remaining.pop(0):
                body = json.dumps(response[1]).encode()
                self.send_response(response[0])
                if response[0] != 502:
                    self.send_header("Mw-Master", "true")
                self.send_header("Content-Length", str(len(body)))
                if is_version_check:
                    self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(body)

        do_GET = do_POST = do_DELETE = respond

    remaining = list(responses)
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", remaining
        finally:
            server.shutdown()


@pytest.mark.parametrize("failure", [LOST, (503, {"code": "unknown_outcome"}), (502, {})])
def test_repeated_delete_succeeds_if_nothing_is_left(failure):
    with scripted_master(failure, NOT_FOUND) as (url, remaining):
        mw.Client(url, "token").schedules.delete("nightly")
    assert not remaining


@pytest.mark.parametrize("code", ["overloaded", "not_ready"])
def test_delete_is_repeated_after_a_rejection(code):
    with scripted_master((503, {"code": code}), SUCCESS) as (url, remaining):
        mw.Client(url, "token").schedules.delete("nightly")
    assert not remaining


def test_delete_skips_an_unreachable_master():
    with socket.socket() as closed, scripted_master(SUCCESS) as (url, remaining):
        closed.bind(("127.0.0.1", 0))
        mw.Client(f"http://127.0.0.1:{closed.getsockname()[1]},{url}", "token").schedules.delete("nightly")
    assert not remaining


def test_delete_avoids_a_stale_connection():
    with scripted_master(SUCCESS, SUCCESS) as (url, remaining):
        client = mw.Client(url, "token")
        client.request("GET", "/v1/whoami")
        client.schedules.delete("nightly")
    assert not remaining


@pytest.mark.parametrize(
    ("responses", "cancelled"),
    [
        ([LOST, FINISHED, (200, {"state": "cancelled"})], True),
        ([LOST, FINISHED, (200, {"state": "failed", "last": {"steps": {"cancelled": True}}})], True),
        ([LOST, FINISHED, (200, {"state": "failed", "last": {"steps": {}}})], False),
        ([LOST, FINISHED, (200, {"state": "done"})], False),
        ([LOST, SUCCESS], True),
        ([(503, {"code": "not_ready"}), FINISHED], False),
        ([FINISHED], False),
    ],
)
def test_cancel_recognizes_its_own_effect(responses, cancelled):
    with scripted_master(*responses) as (url, _):
        assert mw.Client(url, "token").attach(42).cancel() is cancelled


def test_cancel_does_not_mistake_a_stale_connection_for_its_effect():
    with scripted_master(SUCCESS, FINISHED, (200, {"state": "cancelled"})) as (url, _):
        client = mw.Client(url, "token")
        client.request("GET", "/v1/whoami")
        assert client.attach(42).cancel() is False


def test_certificate_error_is_final_only_at_all_urls(monkeypatch):
    def reject(_):
        raise ssl.SSLCertVerificationError("unknown CA")

    monkeypatch.setattr(http.client.HTTPSConnection, "connect", reject)
    strangers = "https://127.0.0.1:1,https://127.0.0.1:2"
    with scripted_master(SUCCESS) as (url, remaining):
        mw.Client(f"{strangers},{url}", "token").schedules.delete("nightly")
        assert not remaining
    with pytest.raises(mw.ConfigError, match="unknown CA"):
        mw.Client(strangers, "token").schedules.delete("nightly")
