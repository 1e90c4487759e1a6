"""Waiting for any number of tasks over a few connections."""

from __future__ import annotations

import contextlib
import itertools
import logging
import threading
import time
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .._base.errors import APIError
from .._base.http import Abort, Backoff, Document, Interrupted, Transport, api_error

if TYPE_CHECKING:
    from .._base import wire

log = logging.getLogger("mwqueue")

_MAX_STREAMS = 16
_MAX_TASKS = 10_000  # the API's limit for one stream
_MERGE_DELAY = 0.02
_FIRST_WAIT, _LATER_WAIT = 5, 60
_REFUSAL_PAUSE = 1.0  # A proxy may refuse a stream every time, because of its size.

_Key = tuple[str, str]  # a task's ID and stamp


@dataclass(eq=False)
class _Stream:
    tasks: dict[_Key, Future[Document]]
    abort: Abort = field(default_factory=Abort)


class Watcher:
    """Resolves one future per task with the task's outcome.

    A stream waits for a fixed set of tasks, so new tasks need a new stream. If there are too many
    streams, the smaller half is aborted, and their tasks continue in one stream.
    """

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._changed = threading.Condition(threading.Lock())
        self._futures: dict[_Key, Future[Document]] = {}
        self._pending: dict[_Key, Future[Document]] = {}  # the tasks that are in no stream
        self._streams: set[_Stream] = set()
        self._threads = 0
        self._direct = threading.Lock()
        self._warnings: set[str] = set()

    def watch(self, refs: Sequence[Document]) -> list[Future[Document]]:
        """Return the tasks' futures. Callers share them, so they cannot be cancelled."""
        futures = []
        with self._changed:
            for ref in refs:
                key = ref["id"], ref.get("stamp", "")
                if key not in self._futures:
                    self._futures[key] = self._pending[key] = Future()
                    self._futures[key].set_running_or_notify_cancel()
                futures.append(self._futures[key])
            self._wake()
        return futures

    def wait(self, ref: Document, timeout: float | None) -> Document:
        """Wait for one task, or raise `TimeoutError`."""
        started, key = time.monotonic(), (ref["id"], ref.get("stamp", ""))
        # Short tasks have a lower latency if the calling thread waits for them itself.
        if (timeout is None or timeout > 5) and key not in self._futures and self._direct.acquire(blocking=False):
            body = {"refs": [{"id": key[0], "stamp": key[1]}], "wait": 1}
            try:
                with contextlib.suppress(Interrupted), self._transport.open("POST", "/tasks/wait", body, 2) as response:
                    for frame in list(response.frames()):
                        if outcome := frame.get("item", {}).get("outcome"):
                            return dict(outcome)
            finally:
                self._direct.release()
        return self.watch([ref])[0].result(None if timeout is None else timeout - (time.monotonic() - started))

    def _wake(self) -> None:
        if self._pending and self._threads == len(self._streams):
            threading.Thread(target=self._run, name="mwqueue-wait", daemon=True).start()
            self._threads += 1
        elif self._pending:
            self._changed.notify()

    def _run(self) -> None:
        while stream := self._take():
            try:
                self._follow(stream)
            except Exception as error:
                for key in list(stream.tasks):
                    self._finish(stream, key).set_exception(error)
            with self._changed:
                self._streams.remove(stream)
                self._pending.update(stream.tasks)

    def _take(self) -> _Stream | None:
        with self._changed:
            while True:
                if not self._changed.wait_for(lambda: self._pending, self._transport.idle_seconds):
                    self._threads -= 1
                    return None
                if len(self._small_streams()) < _MAX_STREAMS:
                    break
                if not self._changed.wait_for(self._has_room_or_no_work, _MERGE_DELAY):
                    for stream in sorted(self._small_streams(), key=lambda each: len(each.tasks))[: _MAX_STREAMS // 2]:
                        stream.abort.set()
            keys = list(itertools.islice(self._pending, _MAX_TASKS))
            stream = _Stream({key: self._pending.pop(key) for key in keys})
            self._streams.add(stream)
            self._wake()
            return stream

    def _small_streams(self) -> list[_Stream]:
        return [stream for stream in self._streams if len(stream.tasks) < _MAX_TASKS // 2]

    def _has_room_or_no_work(self) -> bool:
        return not self._pending or len(self._small_streams()) < _MAX_STREAMS

    def _follow(self, stream: _Stream) -> None:
        backoff, wait = Backoff(self._transport), _FIRST_WAIT
        while stream.tasks and not stream.abort.is_set:
            before, started = len(stream.tasks), time.monotonic()
            try:
                was_accepted = self._request(stream, list(stream.tasks), wait, backoff.stream_timeout())
                if not was_accepted and stream.tasks:
                    time.sleep(_REFUSAL_PAUSE)
                    backoff.reset()
                    continue
            except Interrupted as error:
                if len(stream.tasks) < before or time.monotonic() - started > _LATER_WAIT:
                    backoff.reset()
                if not stream.abort.is_set:
                    backoff.pause(error)
                continue
            if len(stream.tasks) == before and wait == _FIRST_WAIT and not stream.abort.is_set:
                self._warn_if_stuck(next(iter(stream.tasks))[0])
            backoff.reset()
            wait = _LATER_WAIT

    def _request(self, stream: _Stream, keys: list[_Key], wait: int, timeout: float) -> bool:
        """Wait for some of a stream's tasks, and report whether the request was accepted.

        Only a task that is refused alone gets the error. Polls of the halves find it, and end the finished waits too.
        """
        try:
            self._read_outcomes(stream, keys, wait, timeout)
        except APIError as error:
            if error.code == "unauthenticated":
                raise
            unanswered = [key for key in keys if key in stream.tasks]
            if len(keys) == 1 and unanswered:
                self._finish(stream, keys[0]).set_exception(error)
            else:
                for half in filter(None, (unanswered[: len(unanswered) // 2], unanswered[len(unanswered) // 2 :])):
                    self._request(stream, half, 0, timeout)
            return False
        return True

    def _read_outcomes(self, stream: _Stream, keys: list[_Key], wait: int, timeout: float) -> None:
        body = {"refs": [{"id": task_id, "stamp": stamp} for task_id, stamp in keys], "wait": wait}
        is_shared = len(keys) > 1
        with self._transport.open("POST", "/tasks/wait", body, timeout, stream.abort, is_shared=is_shared) as response:
            for frame in response.frames():
                item: wire.Waited = frame.get("item", {})
                if "outcome" in item:
                    self._finish(stream, keys[item["index"]]).set_result(dict(item["outcome"]))
                elif "error" in item:
                    self._finish(stream, keys[item["index"]]).set_exception(api_error(dict(item["error"])))

    def _finish(self, stream: _Stream, key: _Key) -> Future[Document]:
        with self._changed:
            del self._futures[key]
            return stream.tasks.pop(key)

    def _warn_if_stuck(self, task_id: str) -> None:
        with contextlib.suppress(APIError):
            for reason in self._transport.call("GET", f"/tasks/{task_id}/explanation").get("reasons", [])[:1]:
                if reason.get("topic") and reason["text"] not in self._warnings and len(self._warnings) < 100:
                    self._warnings.add(reason["text"])
                    log.warning("%s is waiting: %s", task_id, reason["text"])
