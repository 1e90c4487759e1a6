"""Hedged requests, for a client with a single URL.

That URL may belong to a load balancer. If a master's host fails after it has received a request, only another request
can get a response in time. The first request stays open, because its master may only be slow.
"""

from __future__ import annotations

import contextlib
import io
import time
from collections.abc import Callable
from http.client import HTTPConnection, RemoteDisconnected

_FIRST_SHARE = 1 / 3  # the part of the time limit after which the second request is sent
_TURN = 0.02  # Connections are read in turn, because `select` would also report TLS's own messages.


def first_response(
    first: HTTPConnection, resend: Callable[[float], HTTPConnection], timeout: float
) -> tuple[HTTPConnection, io.BufferedReader]:
    """Return the connection whose response begins first, and its stream. The other connection is closed.

    The request has been sent on `first`. `resend` sends it on another connection, within the given time.
    """
    deadline = time.monotonic() + timeout
    if stream := _await_response(first, timeout * _FIRST_SHARE, timeout):
        return first, stream
    waiting = [first]
    try:
        with contextlib.suppress(OSError):
            waiting.append(resend(timeout * (1 - _FIRST_SHARE)))
        while True:
            connection = waiting[0]
            try:
                stream = _await_response(connection, _TURN, timeout)
            except OSError:
                waiting.pop(0).close()
                if not waiting:
                    raise
                continue
            if stream:
                return waiting.pop(0), stream
            if time.monotonic() >= deadline:
                raise TimeoutError("timed out")
            waiting.reverse()
    finally:
        for connection in waiting:
            connection.close()


def _await_response(connection: HTTPConnection, patience: float, timeout: float) -> io.BufferedReader | None:
    """Return the stream of a response that begins within `patience`. Its further reads have the `timeout`."""
    stream: io.BufferedReader = connection.sock.makefile("rb")  # A stream cannot be read again after a timeout.
    try:
        connection.sock.settimeout(patience)
        if not stream.peek(1):
            raise RemoteDisconnected("the server closed the connection before the end of its response")
        connection.sock.settimeout(timeout)
    except BaseException as error:
        stream.close()
        if isinstance(error, TimeoutError) and error.errno is None:  # The kernel's timeout ends the connection.
            return None
        raise
    return stream
