"""Hedged submits, for a client with a single URL and little time for retries.

That URL may belong to a load balancer. If a master's host fails after it has received a request, only another request
can get a response in time. The first request stays open, because its master may only be slow.
"""

from __future__ import annotations

import contextlib
import io
import re
import time
from collections.abc import Callable
from http.client import HTTPConnection

_MAX_DELAY = 2.0  # A key lasts for five seconds after its task, and the second request must arrive by then.
_TURN = 0.02  # Connections are read in turn, because `select` would also report TLS's own messages.
_SUCCESS = re.compile(rb"HTTP/1\.[01] 20[01]")


class _Request:
    """A request that has been sent. It ends when its response begins, or when its connection fails."""

    def __init__(self, connection: HTTPConnection) -> None:
        self.connection = connection
        self.stream: io.BufferedReader | None = None
        self.error: OSError | None = None
        self.is_pending, self.has_succeeded = True, False

    def poll(self, patience: float) -> None:
        """Wait for the request to end, for at most `patience`."""
        if not self.is_pending:
            return
        if self.stream:
            self.stream.close()  # A stream cannot be read again after a timeout.
        self.stream = stream = self.connection.sock.makefile("rb")
        try:
            self.connection.sock.settimeout(patience)
            self.has_succeeded = bool(_SUCCESS.match(stream.peek(1)))
            self.is_pending, self.error = False, None
        except OSError as error:
            self.error = error
            self.is_pending = isinstance(error, TimeoutError) and error.errno is None  # The kernel's timeout is final.

    def close(self) -> None:
        if self.stream:
            self.stream.close()
        self.connection.close()


def first_response(
    connection: HTTPConnection, resend: Callable[[float], HTTPConnection], timeout: float
) -> tuple[HTTPConnection, io.BufferedReader | None]:
    """Return the connection whose response counts, and its stream. The other connection is closed.

    The request has been sent on `connection`. `resend` repeats it, within the given time. Either request can cause an
    error of the other, so a success overrides an error. Without a success, the first request counts.
    """
    deadline, delay = time.monotonic() + timeout, min(timeout / 3, _MAX_DELAY)
    requests = [first := _Request(connection)]
    try:
        first.poll(delay)
        if first.is_pending:
            with contextlib.suppress(OSError):
                requests.append(_Request(resend(timeout - delay)))
        while any(each.is_pending for each in requests) and not any(each.has_succeeded for each in requests):
            for each in requests:
                each.poll(_TURN)
            if time.monotonic() >= deadline:
                break
        chosen = next((each for each in requests if each.has_succeeded), first)
        if chosen.error:
            raise chosen.error
        chosen.connection.sock.settimeout(timeout)
        requests.remove(chosen)
        return chosen.connection, chosen.stream
    finally:
        for each in requests:
            each.close()
