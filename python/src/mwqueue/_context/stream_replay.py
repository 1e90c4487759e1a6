"""Compares a replay's items with those of earlier attempts. docs/reference/remote-workers.md specifies the rules."""

from __future__ import annotations

import hashlib
from collections import deque
from collections.abc import Callable

from .._base.http import Document

Send = Callable[[str | None, Document], None]
"""Receives an item's value as JSON, or None for a gap, and its further fields."""

_MAX_HELD_BYTES = 512 << 10  # A restart must fit into the buffer of unsent items.
_FIELD_BYTES = 100


def for_old_master(origin: str, send: Send) -> Send:
    """Serve a master of 1.6.0. It cannot report what the stream has, but drops a replayed item by its number."""

    def send_old(value: str | None, fields: Document) -> None:
        others = {name: each for name, each in fields.items() if name != "place"}
        send(value, others | {"place": origin + "/", "replayed": True} if "n" in fields else others)

    return send_old


class StreamReplay:
    """Sends the items of a durable function that its stream lacks. It is not safe to use from threads."""

    def __init__(self, origin: str, emitted: Document, send: Send) -> None:
        self._place, self._send = origin + ":", send
        self._expected: int = emitted.get("count", 0)  # 0 when the comparison is over
        self._expected_digest: str = emitted.get("digest", "")
        self._count, self._hash = 0, hashlib.sha256()
        self._held: deque[tuple[str | None, Document]] = deque()  # the newest items that await the comparison
        self._held_bytes = 0
        # The last try of each step that has items, or 0 for the try of an earlier attempt.
        self._tries: dict[str, int] = dict.fromkeys(emitted.get("steps", ()), 0)

    def emit_in_step(self, text: str | None, fields: Document) -> None:
        """Send the item of a step."""
        if self._tries.get(fields["step"]) != fields["try"]:
            self._tries[fields["step"]] = fields["try"]
            fields = fields | {"place": self._place}
        self._send(text, fields)

    def emit(self, text: str | None) -> None:
        """Send an item, or hold it back until the attempt has emitted as many items as the stream has."""
        self._count += 1
        self._hash.update((text or "").encode() + b"\n")
        digest = self._hash.hexdigest()[:16]
        fields = {"place": self._place + digest, "n": self._count}
        if not self._expected:
            self._send(text, fields)
            return
        self._hold(text, fields)
        if self._count == self._expected and digest == self._expected_digest:
            self._expected = 0
            self._held.clear()
        elif self._count == self._expected:
            self._restart()

    def end_step(self, fields: Document) -> None:
        """Follow the successful try of a step. If that try was silent, a gap follows an earlier try's items."""
        if self._tries.pop(fields["step"], fields["try"]) != fields["try"]:
            self._send(None, {})

    def end(self) -> None:
        """Restart the stream if the attempt has emitted fewer items than the stream has."""
        if self._expected:
            self._restart()

    def _hold(self, text: str | None, fields: Document) -> None:
        self._held.append((text, fields))
        self._held_bytes += _size(text)
        while self._held_bytes > _MAX_HELD_BYTES:
            self._held_bytes -= _size(self._held.popleft()[0])

    def _restart(self) -> None:
        self._expected = 0
        self._send(None, {"place": self._place})
        if len(self._held) < self._count:
            self._send(None, {})
        while self._held:
            self._send(*self._held.popleft())


def _size(text: str | None) -> int:
    return _FIELD_BYTES + len((text or "").encode())
