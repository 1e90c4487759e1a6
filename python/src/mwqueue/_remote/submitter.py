"""Automatic batching of submits."""

from __future__ import annotations

import json
import threading
from collections import deque
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from .._base.errors import APIError, KeyUsed, Unavailable
from .._base.http import Document, Transport
from .key_conflicts import resubmit

_MAX_TASKS = 1000
_MAX_BYTES = 4 << 20


@dataclass(slots=True)
class Submission:
    """An encoded task request. Its future receives the task's reference."""

    body: bytes
    hook_labels: frozenset[str] = frozenset()
    alone: bool = False
    matches_by_key: bool = False  # The key's task is this task, although its payload has another timestamp.
    future: Future[Document] = field(default_factory=Future)


class Submitter:
    """Sends a request immediately if none is in flight. Otherwise the request joins the next batch."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._changed = threading.Condition(threading.Lock())
        self._queue: deque[Submission] = deque()
        self._has_thread = False
        self._sending = threading.Lock()

    def send(self, submission: Submission) -> Document:
        """Submit a task and wait. If nothing is in flight, the calling thread sends the request itself."""
        if not self._queue and self._sending.acquire(blocking=False):
            try:
                self._send([submission])
            except Unavailable as error:
                self._fail([], error)
                raise
            finally:
                self._sending.release()
        else:
            self.add([submission])
        return submission.future.result()

    def add(self, submissions: Sequence[Submission]) -> None:
        """Queue requests. A request whose future is cancelled in time is not sent."""
        with self._changed:
            self._queue += submissions
            if not self._has_thread:
                threading.Thread(target=self._run, name="mwqueue-submit", daemon=True).start()
                self._has_thread = True
            self._changed.notify()

    def _run(self) -> None:
        while self._await_work():
            try:
                with self._sending:
                    batch = [each for each in self._take() if each.future.set_running_or_notify_cancel()]
                    self._send(batch)
            except Exception as error:
                self._fail(batch, error)

    def _fail(self, batch: list[Submission], error: Exception) -> None:
        """Fail a batch and the queued requests, which have waited through the same outage."""
        with self._changed:
            queued, self._queue = self._queue, deque()
        for each in batch + [each for each in queued if each.future.set_running_or_notify_cancel()]:
            if not each.future.done():
                each.future.set_exception(error)

    def _await_work(self) -> bool:
        with self._changed:
            self._has_thread = bool(self._changed.wait_for(lambda: self._queue, self._transport.idle_seconds))
            return self._has_thread

    def _take(self) -> list[Submission]:
        with self._changed:
            if not self._queue:
                return []
            batch = [self._queue.popleft()]
            size = len(batch[0].body)
            while self._queue and not batch[0].alone and not self._queue[0].alone and len(batch) < _MAX_TASKS:
                size += len(self._queue[0].body)
                if size > _MAX_BYTES:
                    break
                batch.append(self._queue.popleft())
            return batch

    def _send(self, batch: list[Submission]) -> None:
        if not batch:
            return
        try:
            refs = self._store(batch)
        except APIError as error:
            if len(batch) == 1:
                if error.code == "too_large":
                    error.args = (f"{error}; pass smaller arguments, or give the cluster a blob store",)
                batch[0].future.set_exception(error)
                return
            # Bisect, so that only the invalid request fails. Idempotency keys prevent duplicates.
            self._send(batch[: len(batch) // 2])
            self._send(batch[len(batch) // 2 :])
            return
        for each, ref in zip(batch, refs, strict=True):
            each.future.set_result(ref)

    def _store(self, batch: list[Submission]) -> list[Document]:
        def post(items: bytes) -> Any:
            return self._transport.call("POST", "/tasks", b"[%b]" % items)

        try:
            response = post(b",".join(each.body for each in batch))
        except KeyUsed as error:
            if len(batch) > 1:
                raise
            if batch[0].matches_by_key:
                key = json.loads(batch[0].body)["key"]
                return [self._transport.call("GET", "/keys?key=" + quote(key, safe=""))]
            response = resubmit(self._transport, post, batch[0].body, batch[0].hook_labels, error)
        return list(response["tasks"])
