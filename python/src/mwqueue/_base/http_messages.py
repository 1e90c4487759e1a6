"""The format of HTTP/1.1 requests and responses. Connections and TLS are left to `http.client`.

`http.client` sends a request in two packets, and parses response headers as an email. Without these costs, a client
needs about a quarter less CPU time for a call in bench/python.
"""

from __future__ import annotations

import http.client
import io
import re
from urllib.parse import SplitResult

_MAX_LINE, _MAX_HEADERS = 1 << 16, 100
_READ_BYTES = 1 << 16
_REQUEST_LINE = re.compile(r"[!-~]+ [!-~]+")
_STATUS_LINE = re.compile(rb"HTTP/1\.([01]) +([1-9][0-9]{2})\s")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,15})[ \t]*(;.*)?\r?\n")
_LENGTH = re.compile(rb"[0-9]{1,18}")


def request_head(method: str, master: SplitResult, path: str, token: str, size: int, headers: str = "") -> bytes:
    """Return the head of an API request whose body has `size` bytes. `headers` has further lines."""
    line = f"{method} {master.path}/v1{path}"
    if not _REQUEST_LINE.fullmatch(line):
        raise ValueError(f"invalid request {line!r}: percent-encode spaces and special characters")
    if "\r" in token or "\n" in token:
        raise ValueError("the token contains a line break; remove it")
    host = master.netloc if master.netloc.isascii() else _ascii_host(master)
    if "%" in host:  # The zone of an IPv6 address has a meaning only on this machine.
        host = re.sub(r"%.*\]", "]", host)
    length = f"Content-Length: {size}\r\n" if size or method != "GET" else ""
    return (
        f"{line} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}\r\n"
        f"Accept-Encoding: identity\r\nContent-Type: application/json\r\n{headers}{length}\r\n"
    ).encode("latin-1")


def _ascii_host(master: SplitResult) -> str:
    name, colon, port = master.netloc.partition(":")
    return name.encode("idna").decode() + colon + port


class RawResponse:
    """Reads one response from a stream. A malformed or incomplete response raises `http.client.HTTPException`."""

    def __init__(self, stream: io.BufferedIOBase, method: str) -> None:
        """Read the head, and skip informational responses."""
        self._stream = stream
        self.status = 100
        while self.status < 200:
            line = self._read_line()
            if not (match := _STATUS_LINE.match(line)):
                raise http.client.BadStatusLine(repr(line[:80]))
            self.status, is_http_10, headers = int(match[2]), match[1] == b"0", self._read_headers()
        self.headers = headers
        """The names and values are in lower case."""
        self._is_chunked = False
        self._left: int | None = None  # bytes of the body or the current chunk; None if it ends with the connection
        if self.status in (204, 304) or method == "HEAD":
            self._left = 0
        elif headers.get(b"transfer-encoding") == b"chunked":
            self._is_chunked, self._left = True, 0
        elif (length := headers.get(b"content-length")) is not None:
            if not _LENGTH.fullmatch(length):
                raise http.client.HTTPException(f"invalid Content-Length {length[:80]!r}")
            self._left = int(length)
        self._is_after_chunk = False
        self._keeps_connection = not is_http_10 and b"close" not in headers.get(b"connection", b"")

    @property
    def frees_connection(self) -> bool:
        """Whether the body has been read completely, and the connection can carry another request."""
        return self._keeps_connection and self._left == 0 and not self._is_chunked

    def read(self) -> bytes:
        """Return the rest of the body."""
        return b"".join(iter(self.read_some, b""))

    def read_some(self) -> bytes:
        """Return the next part of the body as soon as it arrives. The part is empty at the end of the body."""
        if self._is_chunked and not self._left:
            self._start_chunk()
        if self._left is None:
            return self._stream.read1(_READ_BYTES)
        if not self._left:
            return b""
        if not (part := self._stream.read1(min(self._left, _READ_BYTES))):
            raise http.client.HTTPException("the response was cut off")
        self._left -= len(part)
        return part

    def _start_chunk(self) -> None:
        if self._is_after_chunk and self._read_line() not in (b"\r\n", b"\n"):
            raise http.client.HTTPException("a chunk of the response is longer than its declared size")
        line = self._read_line()
        if not (match := _CHUNK_SIZE.fullmatch(line)):
            raise http.client.HTTPException(f"invalid chunk size {line[:80]!r}")
        self._left, self._is_after_chunk = int(match[1], 16), True
        if not self._left:
            self._read_headers()  # the trailer
            self._is_chunked = False

    def _read_headers(self) -> dict[bytes, bytes]:
        headers: dict[bytes, bytes] = {}
        for _ in range(_MAX_HEADERS):
            if (line := self._read_line()) in (b"\r\n", b"\n"):
                return headers
            name, _, value = line.lower().partition(b":")
            if name == b"content-security-policy":  # A proxy may add its own.
                value += b"," + headers.get(name, b"")
            headers[name] = value.strip()
        raise http.client.HTTPException("the response has too many headers")

    def _read_line(self) -> bytes:
        line = self._stream.readline(_MAX_LINE)
        if line.endswith(b"\n"):
            return line
        if len(line) == _MAX_LINE:
            raise http.client.LineTooLong("header line")
        raise http.client.RemoteDisconnected("the server closed the connection before the end of its response")
