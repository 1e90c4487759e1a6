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
_PAUSE = 0.5  # The minimum interval between the repeated requests.
_SUCCESS = re.compile(rb"HTTP/1\.[01] 20[01]")
_REFUSAL = re.compile(rb"HTTP/1\.[01] 4")


class _Request:
    """A request that has been sent. It ends when its response begins, or when its connection fails."""

    def __init__(self, connection: HTTPConnection) -> None:
        self.connection = connection
        self.stream: io.BufferedReader | None = None
        self.error: OSError | None = None
        self.is_pending, self.has_succeeded, self.is_refused = True, False, False

    def poll(self, patience: float) -> None:
        """Wait for the request to end, for at most `patience`."""
        if not self.is_pending:
            return
        if self.stream:
            self.stream.close()  # A stream cannot be read again after a timeout.
        self.stream = stream = self.connection.sock.makefile("rb")
        try:
            self.connection.sock.settimeout(patience)
            head = stream.peek(1)
            self.has_succeeded, self.is_refused = bool(_SUCCESS.match(head)), bool(_REFUSAL.match(head))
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

    The request has been sent on `connection`. `resend` repeats it, within the given time, and is called again after an
    outage. Either request can cause a refusal of the other, so a refusal counts only if both requests are refused.
    """
    deadline = time.monotonic() + timeout
    requests = [first := _Request(connection)]
    try:
        first.poll(min(timeout / 3, _MAX_DELAY))
        resend_at = time.monotonic()
        while any(each.is_pending for each in requests) and not any(each.has_succeeded for each in requests):
            if (now := time.monotonic()) >= deadline:
                break
            if first.is_pending and now >= resend_at:
                resend_at = now + _PAUSE
                if len(requests) == 2 and not (requests[1].is_pending or requests[1].is_refused):
                    requests.pop().close()
                if len(requests) == 1:
                    with contextlib.suppress(OSError):
                        requests.append(_Request(resend(deadline - now)))
            for each in requests:
                each.poll(_TURN)
        chosen = min(requests, key=lambda each: (not each.has_succeeded, each.is_refused))
        if chosen.error:
            raise chosen.error
        chosen.connection.sock.settimeout(timeout)
        requests.remove(chosen)
        return chosen.connection, chosen.stream
    finally:
        for each in requests:
            each.close()
