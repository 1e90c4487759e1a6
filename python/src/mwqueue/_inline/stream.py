"""A task's stream in memory, with the server's bound and its record of a durable function's items."""

from __future__ import annotations

import json
import threading
from collections import deque

from .._base.errors import APIError
from .._base.http import Document

_MAX_BYTES = 1 << 20
_GAP = '{"gap":true}'


class InlineStream:
    """Holds the newest items. An item's cursor is its number, from 1."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._items: deque[tuple[str, Document]] = deque()  # the worker's JSON, and the fields of its attempt
        self._size = self._dropped = 0
        self._origin, self._emitted = "", Document()  # of a durable function's current run
        self._last_plain_attempt = (
            0  # of the last item, unless it is a gap or belongs to an array or a durable function
        )

    def add(self, job: Document, text: str) -> None:
        """Append a job's item, given in the form of the worker protocol."""
        item = json.loads(text)
        with self._lock:
            if "place" in item:
                self._note_place(item)
            self._last_plain_attempt = 0 if self._origin or "index" in job or item.get("gap") else job["attempt"]
            if item.get("gap") and not _is_restart(item) and self._items and self._items[-1][0] == _GAP:
                return
            if item.get("gap") and not _is_restart(item):
                text = _GAP
            self._items.append((text, {"attempt": job["attempt"], "element": job.get("index")}))
            self._size += len(text.encode())
            while self._size > _MAX_BYTES:
                self._size -= len(self._items.popleft()[0].encode())
                self._dropped += 1

    def _note_place(self, item: Document) -> None:
        origin, _, digest = item["place"].partition(":")
        if origin != self._origin:
            self._origin, self._emitted = origin, {}
        if "step" in item:
            self._emitted.setdefault("steps", set()).add(item["step"])
        else:
            self._emitted |= {"count": item.get("n", 0), "digest": digest}

    def emitted(self, origin: str) -> Document:
        """Return the field `emitted` for a function that loads its journal."""
        return dict(self._emitted) if origin == self._origin else {}

    def end(self, job: Document) -> None:
        """Add a restart if the last attempt of a plain task was silent."""
        if 0 < self._last_plain_attempt < job["attempt"]:
            self.add(job, '{"gap":true,"place":":"}')

    def item_after(self, cursor: str) -> Document | None:
        """Return the item that follows a cursor, or None if there is none yet."""
        if cursor and not cursor.isdecimal():
            raise APIError(f"invalid cursor {cursor!r}: pass the cursor of an item", "invalid", 400)
        with self._lock:
            position = int(cursor or 0) - self._dropped
            if position < 0:
                return {"cursor": str(self._dropped), "gap": True}
            if position >= len(self._items):
                return None
            text, fields = self._items[position]
        item = json.loads(text)
        gap = {"gap": True, "restart": _is_restart(item)}
        return {"cursor": str(int(cursor or 0) + 1)} | (gap if item.get("gap") else item | fields)


def _is_restart(item: Document) -> bool:
    return "gap" in item and "place" in item and not ("step" in item or "n" in item)
