"""Turns the values that a job emits into stream items. See docs/guides/streams.md."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator

from .._base.http import Document
from .._values.codec import to_json
from .journal import Journal
from .stream_replay import StreamReplay, for_old_master

_MAX_VALUE = 64 << 10
_WORKER_VARIABLE = "_MWQUEUE_WORKER_PID"  # reaches the processes that multiprocessing spawns
_IN_OTHER_PROCESS = "emit was called in a process that a task has started; return the value, and emit it in the task"
_IN_OTHER_THREAD = (
    "emit was called without a task; if a task has started this thread, pass it the task's context, "
    "as in pool.submit(contextvars.copy_context().run, function)"
)

# Escapes would make a value's size depend on the library.
_encode = json.JSONEncoder(default=to_json, allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode

_running: set[Emitter] = set()


class Emitter:
    """Passes an attempt's items to `send`, as JSON in the form of the worker protocol. Threads can share it."""

    def __init__(self, journal: Journal, send: Callable[[str], None]) -> None:
        self._journal, self._send = journal, send
        self._pid = os.getpid()
        self._lock = threading.RLock()  # Items must leave in the order of their numbers.
        self._replay: StreamReplay | None = None
        self._has_logged = False
        self._has_stray_gap = False
        self.is_closed = False

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Make `refuse_without_task` raise its error during the block, as it does in a worker."""
        _running.add(self)
        try:
            yield
        finally:
            _running.discard(self)

    def begin_replay(self, listing: Document) -> None:
        """Compare the items of a durable function with those of its earlier attempts."""
        origin, emitted, send = listing["origin"], listing.get("emitted", {}), self._send_item
        is_old = listing.get("has_old_master") and not emitted.get("count")
        self._replay = StreamReplay(origin, emitted, for_old_master(origin, send) if is_old else send)

    def emit(self, value: object) -> None:
        if os.getpid() != self._pid:
            raise RuntimeError(_IN_OTHER_PROCESS)
        if self.is_closed:
            return
        text = self._text_of(value)
        with self._lock:
            if (fields := self._journal.item_fields()) is None:
                return
            if not self._replay:
                self._send_item(text, fields)
            elif fields:
                self._replay.emit_in_step(text, fields)
            else:
                self._replay.emit(text)

    def note_stray_item(self) -> None:
        """Add a gap for an item without a task, once. It is not one of the items that a replay compares."""
        if os.getpid() != self._pid:
            return
        with self._lock:
            if not (self.is_closed or self._has_stray_gap):
                self._has_stray_gap = True
                self._send_item(None, {})

    def end_step(self) -> None:
        """Call `StreamReplay.end_step` for the running step."""
        with self._lock:
            if self._replay and (fields := self._journal.item_fields()):
                self._replay.end_step(fields)

    def end_replay(self) -> None:
        """Call `StreamReplay.end`."""
        with self._lock:
            if self._replay:
                self._replay.end()

    def _send_item(self, text: str | None, fields: Document) -> None:
        content = '"gap":true' if text is None else f'"value":{text}'
        self._send("{" + content + ("," + _encode(fields)[1:] if fields else "}"))

    def _text_of(self, value: object) -> str | None:
        """Return a value as JSON, or None if a gap must replace it."""
        try:
            text = _encode(value)
            size = len(text.encode())
        except Exception as error:  # The application's codecs can raise anything.
            problem = f"is not valid JSON: {error}"
        else:
            if size <= _MAX_VALUE:
                return text
            problem = f"has {size} bytes, over the limit of 64 KiB; emit it in parts, or emit its location"
        if not self._has_logged:
            self._has_logged = True
            message = self._journal.mask(f"the stream has a gap, because an emitted value {problem}")
            logging.getLogger("mwqueue").warning("%s", message)
        return None


def mark_worker() -> None:
    """Record that this process runs a worker's jobs."""
    os.environ[_WORKER_VARIABLE] = str(os.getpid())


def refuse_without_task() -> None:
    """Raise an error for an item without a task, unless the caller is outside a worker, as in a unit test.

    A thread pool can swallow that error, so the stream of each task that may have started the thread gets a gap.
    """
    worker = os.environ.get(_WORKER_VARIABLE)
    multiprocessing = sys.modules.get("multiprocessing")
    if worker and worker != str(os.getpid()) and multiprocessing and multiprocessing.parent_process():
        raise RuntimeError(_IN_OTHER_PROCESS)
    if worker == str(os.getpid()) or _running:
        for emitter in _running.copy():
            emitter.note_stray_item()
        raise RuntimeError(_IN_OTHER_THREAD)
