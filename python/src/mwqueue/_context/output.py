"""Capturing what a job prints."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable
from contextvars import ContextVar
from typing import Any, TextIO

from .._base.http import Document

_KEPT = 1 << 20  # characters, at each end of a stream


class _Stream:
    """The start and the end of stdout or stderr. It has no lock, because signal handlers and forks print too."""

    def __init__(self) -> None:
        self._head: list[str] = []
        self._tail: deque[str] = deque()
        self.size = self._tail_size = 0

    def write(self, text: str, size: int) -> None:
        room = max(0, _KEPT - self.size)
        self.size += size
        if room:
            self._head.append(text[:room])
        if rest := text[room:]:
            self._tail.append(rest)
            self._tail_size += len(rest)
            while self._tail_size - len(self._tail[0]) >= _KEPT and len(self._tail) > 1:
                self._tail_size -= len(self._tail.popleft())

    def text(self) -> str:
        head, tail = "".join(self._head), "".join(self._tail)[-_KEPT:]
        omitted = self.size - len(head) - len(tail)
        return f"{head}\n[{omitted} characters omitted]\n{tail}" if omitted > 0 else head + tail


class Output:
    """A job's stdout and stderr. The supervisor keeps a copy, which outlives the job's process."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._secrets = secrets
        self._streams = defaultdict[str, _Stream](_Stream)
        self._fresh = defaultdict[str, deque[str]](deque)
        self._is_open = True

    def write(self, name: str, text: str) -> None:
        """Append to a stream."""
        self._streams[name].write(text, len(text))
        if self._is_open:
            self._fresh[name].append(text)

    def take_update(self) -> Document:
        """Return what was written since the last call, for `apply_update`."""
        update = {}
        for name, parts in list(self._fresh.items()):
            if text := "".join([parts.popleft() for _ in range(len(parts))]):
                update[name] = text[:_KEPT] + text[_KEPT:][-_KEPT:], len(text)
        return update

    def apply_update(self, update: Document) -> None:
        """Bring a copy up to date."""
        for name, (text, size) in update.items():
            self._streams[name].write(text, size)

    def sanitize(self, text: str) -> str:
        """Mask the job's secrets, and escape the characters that UTF-8 cannot encode."""
        for secret in filter(None, self._secrets):
            text = text.replace(secret, "***")
        return text if text.isascii() else text.encode(errors="backslashreplace").decode()

    def masks(self, name: str) -> bool:
        """Report whether `texts` masks a secret in a stream."""
        stream = self._streams.get(name)
        return stream is not None and any(secret in stream.text() for secret in filter(None, self._secrets))

    def texts(self) -> dict[str, str]:
        """Return the streams for a report."""
        return {name: self.sanitize(stream.text()) for name, stream in list(self._streams.items())}

    def close(self) -> dict[str, str]:
        """Like `texts`, but also stop collecting updates. Background work of the job may continue to print."""
        self._is_open = False
        return self.texts() if self._streams else {}

    def tails(self, max_bytes: int) -> Document:
        """Return the ends of the streams for a heartbeat."""
        tails = {}
        for name, text in self.texts().items():
            data = text.encode()
            tail = data[-max_bytes:].decode(errors="ignore")
            is_in_head = self._streams[name].size <= _KEPT  # The report may omit later text.
            tails[name] = {"data": tail, "offset": len(data) - len(tail.encode()) if is_in_head else -1}
        return tails


captured: ContextVar[Output | None] = ContextVar("mwqueue.output", default=None)


class Tee:
    """A replacement for `sys.stdout` or `sys.stderr` that also records the running job's output."""

    def __init__(self, name: str, stream: TextIO) -> None:
        self._name, self._stream = name, stream

    def write(self, text: str) -> int:
        written = self._stream.write(text)
        if output := captured.get():
            output.write(self._name, text)
        return written

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)
