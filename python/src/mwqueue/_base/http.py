"""HTTP requests with connection reuse, failover between masters, and retries."""

from __future__ import annotations

import contextlib
import functools
import http.client
import io
import json
import random
import socket
import ssl
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar
from urllib.parse import SplitResult, urlsplit

from . import hedging, proxies
from .calls import Call
from .config import Login
from .errors import APIError, ConfigError, KeyUsed, NotFound, Unavailable
from .fork import PerProcess
from .http_messages import RawResponse, request_head

T = TypeVar("T")

Document = dict[str, Any]
"""A JSON object of the HTTP API."""

_CONNECT_TIMEOUT = 3.0
_READ_TIMEOUT = 35.0
_KEEPALIVE = 10.0  # An idle stream has an empty line at this interval.
_MIN_PATIENCE = 2.0  # A healthy master needs time to respond, even if the caller does not want to wait.
_SEND_BYTES = 1 << 16
_FIRST_CONTACT = 3.0  # An address that has never responded is probably wrong, so retries end early.
_MIN_BYTES_PER_SECOND = 100_000  # A large request gets more time.
_MAX_IDLE = 32
_NETWORK_ERRORS = (OSError, http.client.HTTPException)
_WRAPPED_ERROR = 207
_NO_EFFECT_CODES = ("overloaded", "not_ready", "no_queue")
_PIN_REMEDY = "stop the other program on that port, or restart this program if the master has a new MW_DATA"
_WRAP_ERRORS = "Mw-Wrap-Errors: true\r\n"

# The URLs at which a supported master has responded. Transports share them, because each attempt of a task has its own.
_accepted: set[SplitResult] = set()


class Interrupted(Exception):
    """A request failed for a temporary reason. If `unknown` is true, it may have had an effect."""

    def __init__(self, cause: object, *, unknown: bool = True, is_response: bool = False) -> None:
        super().__init__(cause)
        self.unknown, self.timed_out = unknown, isinstance(cause, TimeoutError)
        self.was_connected = unknown  # Otherwise a timeout was that of the connection.
        self.is_response = is_response  # A master or a proxy has responded, so the request itself may be the cause.


def api_error(problem: Document) -> APIError:
    """Convert an RFC 9457 problem document to an exception."""
    code, status = problem.get("code", ""), problem.get("status", 0)
    kind = KeyUsed if code == "key_used" else NotFound if code and status in (404, 410) else APIError
    error = kind(problem.get("detail", f"HTTP status {status}"), code, status)
    if code == "full":
        error._problem = problem
    return error


def _failure(problem: Document) -> Exception:
    if problem.get("status") == 503:
        return Interrupted(api_error(problem), unknown=problem.get("code") not in _NO_EFFECT_CODES, is_response=True)
    return api_error(problem)


_deadline: ContextVar[float | None] = ContextVar("mwqueue.deadline", default=None)


@contextlib.contextmanager
def within(timeout: float | None) -> Iterator[None]:
    """Make the block's requests raise `TimeoutError` if no master responds within a caller's timeout."""
    token = _deadline.set(_deadline.get() if timeout is None else time.monotonic() + timeout)
    try:
        yield
    finally:
        _deadline.reset(token)


class Backoff:
    """The time limits of one operation's attempts, and the delays between them."""

    def __init__(self, transport: Transport) -> None:
        self._transport, self._deadline = transport, _deadline.get()
        limit = transport.retry_for
        if self._deadline is not None:
            limit = min(limit, self._deadline - time.monotonic())
        self._limit, self._granted = max(limit, _MIN_PATIENCE), 0.0
        self.reset()

    def reset(self) -> None:
        """Record that the operation has made progress."""
        self._failures = 0
        self._since = 0.0

    def timeout(self, size: int = 0) -> float:
        """Return the next attempt's time limit. A frozen master must leave time for the other masters."""
        remaining = self._limit - (time.monotonic() - self._since if self._failures else 0)
        share = min(_READ_TIMEOUT, self._limit / len(self._transport.masters))
        self._granted = max(0.1, min(remaining, share + min(size / _MIN_BYTES_PER_SECOND, share * 0.75)))
        return self._granted

    def stream_timeout(self) -> float:
        """Like `timeout`, for a stream. Callers with a deadline read only streams that are never idle."""
        return min(_READ_TIMEOUT, self.timeout() + (_KEEPALIVE if self._deadline is None else 0))

    def pause(self, cause: Interrupted) -> None:
        """Sleep before the next attempt, or raise `Unavailable` if the outage has lasted too long."""
        transport, now = self._transport, time.monotonic()
        if not self._failures:
            waited = self._granted if cause.was_connected else min(self._granted, _CONNECT_TIMEOUT)
            self._since = now - (waited if cause.timed_out else 0)
        self._failures += 1
        limit, extra_attempts = self._limit, self._failures - len(transport.masters)
        if extra_attempts > 0:
            limit = min(limit, transport.retry_for, limit if transport.has_responded else _FIRST_CONTACT)
        remaining = self._since + limit - now
        if remaining < 0.001:
            kind = TimeoutError if self._deadline is not None and now + 0.001 >= self._deadline else Unavailable
            raise kind(f"cannot reach mw at {transport.login.url}: {cause}") from None
        if extra_attempts > 0:
            time.sleep(min(remaining, min(1.0, 0.02 * 2 ** min(extra_attempts, 10)) * random.uniform(0.5, 1)))


class Abort:
    """Lets one thread interrupt the requests of another thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._socket: socket.socket | None = None
        self.is_set = False

    def set(self) -> None:
        """Make the current request and all later requests fail."""
        with self._lock, contextlib.suppress(OSError):
            self.is_set = True
            if self._socket:
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def attach(self, current: socket.socket | None) -> bool:
        """Record the socket of the current request, and return `is_set`."""
        with self._lock:
            self._socket = current
            return self.is_set


class Response:
    """A successful response whose body has not been read. Use it as a context manager."""

    def __init__(
        self,
        transport: Transport,
        master: int,
        connection: http.client.HTTPConnection,
        method: str,
        abort: Abort | None,
        stream: io.BufferedReader | None = None,
    ) -> None:
        self._transport, self._master, self._connection = transport, master, connection
        self._abort, self._pool = abort, transport.pool.get()  # Under gevent, a request can outlive a fork.
        self._stream = stream or connection.sock.makefile("rb")
        try:
            self.raw = RawResponse(self._stream, method)
        except BaseException:
            self._stream.close()
            raise

    def __enter__(self) -> Response:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        aborted = self._abort and self._abort.attach(None)
        self._stream.close()
        if error is None and self.raw.frees_connection and not aborted:
            self._pool.release(self._master, self._connection)
            return
        self._connection.close()
        if isinstance(error, (*_NETWORK_ERRORS, Interrupted)):
            if not aborted:
                self._transport.avoid(self._master)
            if not isinstance(error, Interrupted):
                raise Interrupted(error) from None

    def read(self) -> bytes:
        """Read the body."""
        return self.raw.read()

    def document(self) -> Any:
        """Read a JSON body."""
        return json.loads(self.read() or b"{}")

    def frames(self) -> Iterator[Document]:
        """Yield the `item` frames of a stream, and then its `end` frame."""
        for line in filter(None, self._lines()):
            frame = json.loads(line)
            if "error" in frame:
                raise _failure(frame["error"])
            yield frame
            if "end" in frame:
                self.raw.read()
                return

    def events(self) -> Iterator[Document | None]:
        """Yield the data of server-sent events, and None for each keep-alive, until the event `end`."""
        fields: dict[bytes, bytes] = {}
        for line in self._lines():
            name, colon, value = bytes(line).removesuffix(b"\r").partition(b":")
            if name:
                fields[name] = value.strip()
            elif colon:
                yield None
            elif fields.get(b"event") == b"end":
                self.raw.read()
                return
            elif fields.get(b"event") == b"problem":
                raise _failure(json.loads(fields[b"data"]))
            else:
                if b"data" in fields and b"event" not in fields:
                    yield json.loads(fields[b"data"])
                fields = {}

    def _lines(self) -> Iterator[bytearray]:
        """Yield the lines of a body that has its own end marker, at which the caller must stop."""
        pending = bytearray()
        while chunk := self.raw.read_some():
            pending += chunk
            if b"\n" in chunk:
                *lines, pending = pending.split(b"\n")
                yield from lines
        raise Interrupted("the response was cut off")


def _close_all(pools: list[deque[http.client.HTTPConnection]]) -> None:
    for pool in pools:
        with contextlib.suppress(IndexError):
            while True:
                pool.pop().close()


def _tls_context(login: Login) -> ssl.SSLContext:
    if login.pin:  # Only the master has the key of this certificate, so no other account can pose as the master.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(cadata=login.pin)
        return context
    context = ssl.create_default_context(cadata=login.ca or None)
    if login.attempt_ca:  # It can be the master's own certificate.
        context.load_verify_locations(cadata=login.attempt_ca)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


class _Pool:
    """One process's idle connections, by master."""

    def __init__(self, masters: list[SplitResult], login: Login) -> None:
        self._masters, self._is_pinned = masters, bool(login.pin)
        self.idle: list[deque[http.client.HTTPConnection]] = [deque() for _ in masters]
        self._tls = None
        if login.pin or any(master.scheme == "https" for master in masters):
            try:
                self._tls = _tls_context(login)
            except (ssl.SSLError, TypeError) as error:
                raise ConfigError(f"the CA certificate is not in PEM format: {error}") from None
        weakref.finalize(self, _close_all, self.idle)

    def take(self, master: int, timeout: float) -> http.client.HTTPConnection:
        """Return an idle connection, or a new one that is not connected yet."""
        with contextlib.suppress(IndexError):
            return self.idle[master].pop()
        url = self._masters[master]
        if url.scheme == "https" or self._is_pinned:
            return http.client.HTTPSConnection(url.netloc, timeout=timeout, context=self._tls)
        return http.client.HTTPConnection(url.netloc, timeout=timeout)

    def release(self, master: int, connection: http.client.HTTPConnection) -> None:
        """Keep a connection for another request."""
        if connection.sock is not None and len(self.idle[master]) < _MAX_IDLE:
            self.idle[master].append(connection)
        else:
            connection.close()


class Transport:
    """Sends requests to the masters of one cluster. It is safe to use from threads and after a fork."""

    def __init__(self, login: Login, retry_for: float, *, outlasts_proxy: bool = False) -> None:
        self.login, self.retry_for = login, retry_for
        self.outlasts_proxy = outlasts_proxy
        """Set if the URL is known to be right. A response or a certificate of another server is then an outage."""
        self.idle_seconds = 10.0  # how long the background threads of this transport wait for more work
        self.masters = [_parse_url(url.strip()) for url in login.url.split(",")]
        self.has_responded = False
        self._current = 0
        self._old_master_until = 0.0
        self._untrusted: set[int] = set()  # the masters whose certificate was rejected since the last response
        self.pool = PerProcess(functools.partial(_Pool, self.masters, login))
        self.pool.get()  # validates the CA certificate

    def close(self) -> None:
        """Close the idle connections."""
        _close_all(self.pool.get().idle)

    @property
    def has_old_master(self) -> bool:
        """Whether a master of 1.6.0 has responded in the last minute. It rejects the fields that it lacks."""
        return time.monotonic() < self._old_master_until

    def avoid(self, master: int) -> None:
        """Send further requests to the next master."""
        _close_all([self.pool.get().idle[master]])
        if self._current == master:
            self._current = (master + 1) % len(self.masters)

    def _reject_certificate(self, master: int, error: ssl.SSLCertVerificationError) -> None:
        """Raise `ConfigError` if no master has a valid certificate. Until then, the failure is an outage."""
        self._untrusted.add(master)
        if len(self._untrusted) == len(self.masters):
            self._untrusted.clear()
            remedy = _PIN_REMEDY if self.login.pin else "set MW_TLS_CA to the CA's file"
            raise ConfigError(f"cannot verify {self.login.url}: {error}; {remedy}") from None

    def open(
        self,
        method: str,
        path: str,
        body: object = None,
        timeout: float | Backoff = _READ_TIMEOUT,
        abort: Abort | None = None,
        headers: str = "",
        *,
        is_shared: bool = False,
        is_hedged: bool = False,
    ) -> Response:
        """Send a request once. The body is encoded as JSON, unless it consists of bytes.

        A request that `is_shared` by several calls raises `APIError` for any response that is neither a success nor an
        outage. One call or the size may be the cause, so the caller must continue with smaller requests.

        A small request that `is_hedged` is sent a second time if it is slow; see `hedging`.
        """
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        master, size = self._current, len(data or b"")
        timeout = timeout.timeout(size) if isinstance(timeout, Backoff) else timeout + size / _MIN_BYTES_PER_SECOND
        if self.outlasts_proxy or is_shared:  # An error that a proxy has replaced would look like an outage.
            headers += _WRAP_ERRORS
        request = functools.partial(self._request, master, timeout=timeout, abort=abort, is_hedged=is_hedged)
        if self.masters[master] not in _accepted:
            _check_version(self.masters[master], request)
        response = request(method, path, data or b"", headers)
        self._check_head(self.masters[master], response, is_shared)
        return response

    def _check_head(self, master: SplitResult, response: Response, is_shared: bool) -> None:
        """Close a response and raise its error, unless it is a master's success."""
        status = response.raw.status
        if proxies.is_marked(response.raw):
            _accepted.add(master)
        elif master in _accepted and proxies.has_policy_of_160(response.raw):
            self._old_master_until = time.monotonic() + 60
        else:
            with response:
                raise self._proxy_failure(status, is_shared)
        if status >= 300 or status == _WRAPPED_ERROR:
            with response:
                raise _failure(_decode_problem(status, response.read()))

    def _proxy_failure(self, status: int, is_shared: bool) -> Exception:
        """Return the error for a response that no master has sent. It is an outage, unless it is a final refusal."""
        message, is_refusal = proxies.describe(status), proxies.is_refusal(status)
        if status == 413 or (is_shared and status not in proxies.OUTAGE_STATUSES):
            return APIError(message, status=status)
        if is_refusal and not self.outlasts_proxy:
            return APIError(f"{message}: check the URL", status=status)
        return Interrupted(message, unknown=not is_refusal or status < 400, is_response=True)

    def _request(
        self,
        master: int,
        method: str,
        path: str,
        data: bytes,
        headers: str,
        *,
        timeout: float,
        abort: Abort | None,
        is_hedged: bool,
    ) -> Response:
        """Send a request to one master, and return its response, whatever the status."""
        head = request_head(method, self.masters[master], path, self.login.token, len(data), headers)
        connection, connected = self.pool.get().take(master, min(timeout, _CONNECT_TIMEOUT)), False
        try:
            if connection.sock is None:
                connection.connect()
            connected = True
            if abort and abort.attach(connection.sock):
                raise ConnectionAbortedError
            connection.sock.settimeout(timeout)
            # A master that rejects a large body closes the connection, but its response is readable.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                _send(connection.sock, head, data)
            stream = None
            if is_hedged and len(data) <= _SEND_BYTES:
                resend = functools.partial(self._resend, master, head + data)
                connection, stream = hedging.first_response(connection, resend, timeout)
            response = Response(self, master, connection, method, abort, stream)
        except BaseException as error:
            aborted = abort and abort.attach(None)
            connection.close()
            if isinstance(error, ssl.SSLCertVerificationError) and not self.outlasts_proxy:
                self._reject_certificate(master, error)
            if not isinstance(error, _NETWORK_ERRORS):
                raise
            if not aborted:
                self.avoid(master)
            raise Interrupted(error, unknown=connected) from None
        self.has_responded = True
        self._untrusted.clear()
        return response

    def _resend(self, master: int, request: bytes, timeout: float) -> http.client.HTTPConnection:
        self.avoid(master)  # An idle connection may lead to the same failed host.
        connection = self.pool.get().take(master, min(timeout, _CONNECT_TIMEOUT))
        try:
            if connection.sock is None:
                connection.connect()
            connection.sock.sendall(request)
        except BaseException:
            connection.close()
            raise
        return connection

    def read(
        self,
        method: str,
        path: str,
        body: object = None,
        on_unknown: Callable[[Interrupted], None] | None = None,
    ) -> bytes:
        """Return a response's body.

        `on_unknown` is called before the retry of each attempt that may have had an effect.
        """
        return self._repeat(method, path, body, Response.read, b"", on_unknown)

    def _repeat(
        self,
        method: str,
        path: str,
        body: object,
        read: Callable[[Response], T],
        empty: T,
        on_unknown: Callable[[Interrupted], None] | None = None,
        is_shared: bool = False,
        may_hedge: bool = False,
    ) -> T:
        backoff, call = Backoff(self), self._new_call(method, path)
        if method == "DELETE":
            self.close()  # An idle connection that the master has closed would look like a lost response.
        # With several URLs or a longer `retry_for`, a request's timeout leaves time for another attempt.
        is_hedged = may_hedge and len(self.masters) == 1 and 0 < self.retry_for <= _READ_TIMEOUT
        send = functools.partial(self.open, method, path, body, backoff, is_shared=is_shared, is_hedged=is_hedged)
        while True:
            try:
                with send(headers=call.headers()) as response:
                    return read(response)
            except APIError as error:
                call.check_refusal(error)
                return empty
            except Interrupted as error:
                call.record(error.unknown)
                if error.unknown and on_unknown:
                    on_unknown(error)
                backoff.pause(error)

    def _new_call(self, method: str, path: str) -> Call:
        return Call(method, path, _READ_TIMEOUT + max(self.retry_for, _MIN_PATIENCE))

    def call(
        self, method: str, path: str, body: object = None, *, is_shared: bool = False, may_hedge: bool = False
    ) -> Any:
        """Like `read`, for a JSON response. Annotate the result with its type from `wire`.

        Set `may_hedge` only if two concurrent requests have the effect of one, and get the same result.
        """
        return self._repeat(method, path, body, Response.document, {}, is_shared=is_shared, may_hedge=may_hedge)

    def stream(self, method: str, path: str, body: object = None) -> Generator[Document, None, None]:
        """Yield a stream's frames. After a failure, yield `{"restart": True}` and start again."""
        backoff, call = Backoff(self), self._new_call(method, path)
        while True:
            try:
                with self.open(method, path, body, backoff.stream_timeout(), headers=call.headers()) as response:
                    opened = time.monotonic()
                    try:
                        yield from response.frames()
                    finally:
                        if time.monotonic() - opened > _READ_TIMEOUT:
                            backoff.reset()
                return
            except APIError as error:
                call.check_refusal(error)
                return
            except Interrupted as error:
                call.record(error.unknown)
                backoff.pause(error)
            yield {"restart": True}


def _check_version(master: SplitResult, request: Callable[[str, str, bytes, str], Response]) -> None:
    """Raise an error unless a request may be sent. The Go client describes the rule in master_version.go."""
    try:
        with request("GET", "/sign-in", b"", _WRAP_ERRORS) as response:
            status, body = response.raw.status, response.read()
            problem = _decode_problem(status, body)
            is_160 = proxies.has_policy_of_160(response.raw) and status == 200 and proxies.is_sign_in_page(body)
            if is_160 or proxies.is_marked(response.raw):
                _accepted.add(master)
            elif problem.get("type") == "urn:mw:problem:no_route":
                if master.path.endswith("/v1"):  # With that mistake, no master has the route.
                    raise ConfigError(f"remove /v1 from the URL {master.geturl()}")
                cause = f"the master at {master.geturl()} is older than mw 1.6.0, which this client needs"
                raise ConfigError(f"{cause}: upgrade the masters first")
            elif not proxies.is_refusal(status):
                raise Interrupted(proxies.describe(status), is_response=True)
    except Interrupted as error:
        error.unknown = False  # The caller's own request was not sent.
        raise


def _send(connection: socket.socket, head: bytes, body: bytes) -> None:
    # The timeout applies to each part, so an upload continues for as long as it makes progress.
    connection.sendall(head + body[:_SEND_BYTES])
    for start in range(_SEND_BYTES, len(body), _SEND_BYTES):
        connection.sendall(body[start : start + _SEND_BYTES])


def _parse_url(text: str) -> SplitResult:
    with contextlib.suppress(ValueError):
        url = urlsplit(text.rstrip("/"))
        if url.scheme in ("http", "https") and url.hostname and url.port != 0 and not url.username:
            return url
    raise ConfigError(f"invalid URL {text!r}: use a form such as https://mw.example.com:7181")


def _decode_problem(status: int, data: bytes) -> Document:
    with contextlib.suppress(ValueError, TypeError):
        problem = {**json.loads(data)}
        return problem if status == _WRAPPED_ERROR else {**problem, "status": status}
    return {"status": status, "detail": f"HTTP status {status}: {data[:200]!r}"}
