"""Sends the stream items of one lease's jobs together. See docs/reference/remote-workers.md."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from .._base.errors import APIError

log = logging.getLogger("mwqueue.worker")

_MAX_JOBS = 200
_MAX_REQUEST_BYTES = 256 << 10
_MAX_BUFFERED_BYTES = 1 << 20  # per job
_INTERVAL = 0.04
_PATIENCE = 30.0  # how long items may delay a journal entry or a report
_GAP = b'{"gap":true}'


class _Item(NamedTuple):
    number: int  # A gap has the number of the first item that it replaces.
    data: bytes


class _Buffer:
    """One job's items that the master has not acknowledged, and the calls that wait for them."""

    def __init__(self, job_id: str, has_secrets: bool) -> None:
        self.job_id, self._has_secrets = job_id, has_secrets
        self.unsent: deque[_Item] = deque()
        self.in_flight: list[_Item] = []
        self.waiters: deque[tuple[int, asyncio.Future[None]]] = deque()  # with the number of the last awaited item
        self.has_logged = False
        self.owes_gap = False  # A gap was refused. It waits for the next item.
        self.count = self._size = 0

    def add(self, data: bytes) -> None:
        self.count += 1
        self.unsent.append(_Item(self.count, data))
        self._size += len(data)
        if self.owes_gap:
            self.owes_gap = False
            self.prepend_gap(self.count)
        if self._size > _MAX_BUFFERED_BYTES:
            first = self.unsent[0].number
            while self._size > _MAX_BUFFERED_BYTES - len(_GAP):
                self._size -= len(self.unsent.popleft().data)
            self.prepend_gap(first)

    def prepend_gap(self, number: int) -> None:
        if self.unsent and self.unsent[0].data == _GAP:
            self._size -= len(self.unsent.popleft().data)
        self.unsent.appendleft(_Item(number, _GAP))
        self._size += len(_GAP)

    def take(self, room: int) -> bytes:
        """Put items in flight until they fill the room, and return the job's part of the request."""
        while self.unsent and room > 0:
            self.in_flight.append(item := self.unsent.popleft())
            self._size -= len(item.data)
            room -= len(item.data)
        secrets = b'"secrets":true,' if self._has_secrets else b""
        items = b",".join(item.data for item in self.in_flight)
        return b'{"job":%b,%b"items":[%b]}' % (json.dumps(self.job_id).encode(), secrets, items)

    def settle(self) -> None:
        """Forget the items in flight, and resume the calls that have no earlier items left."""
        self.in_flight = []
        while self.waiters and not (self.unsent and self.unsent[0].number <= self.waiters[0][0]):
            _resolve(self.waiters.popleft()[1])


class StreamSender:
    """Keeps one request in flight. It runs an asyncio task only while jobs emit items.

    `post` must repeat its request until a master responds, and raise `APIError` for a refusal.
    """

    def __init__(self, post: Callable[[bytes], Awaitable[None]]) -> None:
        self._post = post
        self._buffers: dict[str, _Buffer] = {}  # by job
        self._ready: dict[str, _Buffer] = {}  # the buffers with unsent items, in the order of their turns
        self._sequence = itertools.count(1)
        self._has_waiter = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False

    def add(self, job_id: str, item: str, has_secrets: bool) -> None:
        """Queue an item, given as JSON."""
        if self._is_closed:
            return
        if not (buffer := self._buffers.get(job_id)):
            buffer = self._buffers[job_id] = _Buffer(job_id, has_secrets)
        buffer.add(item.encode())
        self._ready.setdefault(job_id, buffer)
        self._task = self._task or asyncio.create_task(self._run())

    def flush(self, job_id: str) -> asyncio.Future[None] | None:
        """Return a future that waits for a job's items so far, for a limited time, or None if there are none."""
        buffer = self._buffers.get(job_id)
        if not buffer or not (buffer.unsent or buffer.in_flight):
            return None
        loop = asyncio.get_running_loop()
        flushed: asyncio.Future[None] = loop.create_future()
        timer = loop.call_later(_PATIENCE, _resolve, flushed)
        flushed.add_done_callback(lambda _: timer.cancel())
        buffer.waiters.append((buffer.count, flushed))
        self._has_waiter.set()
        return flushed

    def release(self, job_id: str) -> bool:
        """Drop a job's items. Report whether items are lost without a gap in the stream."""
        if not (buffer := self._buffers.pop(job_id, None)):
            return False
        self._ready.pop(job_id, None)
        has_lost_items = bool(buffer.unsent or buffer.in_flight or buffer.owes_gap)
        buffer.unsent.clear()
        buffer.settle()
        return has_lost_items

    def close(self) -> None:
        """Drop all items, including later ones."""
        self._is_closed = True
        if self._task:
            self._task.cancel()
        for job_id in list(self._buffers):
            self.release(job_id)

    async def _run(self) -> None:
        try:
            while self._ready:
                next_start = asyncio.get_running_loop().time() + _INTERVAL
                batch, body = self._take()
                has_leftovers = bool(self._ready)
                await self._send(batch, body)
                if not has_leftovers and not any(buffer.waiters for buffer in self._ready.values()):
                    await self._pause_until(next_start)
        finally:
            self._task = None

    def _take(self) -> tuple[list[_Buffer], bytes]:
        batch, parts, room = list[_Buffer](), list[bytes](), _MAX_REQUEST_BYTES
        while self._ready and len(batch) < _MAX_JOBS and room > 0:
            batch.append(buffer := self._ready.pop(next(iter(self._ready))))
            parts.append(buffer.take(room))
            room -= len(parts[-1])
        self._ready.update((buffer.job_id, buffer) for buffer in batch if buffer.unsent)
        return batch, b'{"sequence":%d,"jobs":[%b]}' % (next(self._sequence), b",".join(parts))

    async def _send(self, batch: list[_Buffer], body: bytes) -> None:
        try:
            await self._post(body)
        except APIError as error:
            for buffer in batch:
                self._note_refusal(buffer, error)
        for buffer in batch:
            buffer.settle()

    def _note_refusal(self, buffer: _Buffer, error: APIError) -> None:
        if not buffer.in_flight:  # The job has ended.
            return
        if not buffer.has_logged:
            buffer.has_logged = True
            log.warning("job %s: %s", buffer.job_id, _describe(error))
        if error.code == "stream_full":  # The master has stored the gap.
            return
        if buffer.unsent or any(item.data != _GAP for item in buffer.in_flight):
            buffer.prepend_gap(buffer.in_flight[0].number)
            self._ready.setdefault(buffer.job_id, buffer)
        else:
            buffer.owes_gap = True

    async def _pause_until(self, deadline: float) -> None:
        self._has_waiter.clear()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                await self._has_waiter.wait()


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def _describe(refusal: APIError) -> str:
    remedy = "; raise its limit for request bodies to 1 MiB" if refusal.status == 413 and not refusal.code else ""
    return f"the stream has a gap, because emitted values were rejected: {refusal}{remedy}"
