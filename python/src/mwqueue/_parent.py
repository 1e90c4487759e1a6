"""A running job as the parent of other tasks. See docs/guides/child-tasks.md."""

from __future__ import annotations

import contextlib
import hashlib
import os
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from typing import TypeVar

T = TypeVar("T")


class Parent:
    """The waits and the children of one attempt. It is safe to use from threads."""

    def __init__(self, identity: str, attempt: int, set_waiting: Callable[[bool], None]) -> None:
        self.is_first_attempt = attempt == 1
        self.pid = os.getpid()
        self._identity, self._set_waiting = identity, set_waiting
        self._lock = threading.RLock()  # The garbage collector can end a wait while the lock is held.
        self._waits = 0
        self._children = Counter[str]()  # by digest

    def add_waits(self, count: int) -> None:
        """Count waits, which can overlap. The job is waiting while the count is positive."""
        with self._lock:
            was_waiting = self._waits > 0
            self._waits += count
            if was_waiting != (self._waits > 0):
                self._set_waiting(not was_waiting)

    def child_key(self, request: str) -> str:
        """Return an idempotency key that is the same in every attempt. Equal requests get different keys."""
        digest = hashlib.sha256(f"{self._identity}/{request}".encode()).hexdigest()[:32]
        with self._lock:
            self._children[digest] += 1
            return f"py-{digest}-{self._children[digest]}"


running_parent: ContextVar[Parent | None] = ContextVar("mwqueue.parent", default=None)


def current_parent() -> Parent | None:
    """Return the running attempt. A forked process has none, because it cannot share the attempt's counts."""
    parent = running_parent.get()
    return parent if parent and parent.pid == os.getpid() else None


@contextlib.contextmanager
def lend_slot() -> Iterator[None]:
    """Lend the running job's slot during the block. Outside a job, this function does nothing."""
    if not (parent := current_parent()):
        yield
        return
    parent.add_waits(1)
    try:
        yield
    finally:
        parent.add_waits(-1)


def lending(items: Iterable[T]) -> Iterator[T]:
    """Lend the slot while waiting for each item, but not while the caller processes the item."""
    iterator = iter(items)
    while True:
        with lend_slot():
            try:
                item = next(iterator)
            except StopIteration:
                return
        yield item
