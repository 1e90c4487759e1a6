"""A running job as the parent of other tasks. See docs/guides/durable-functions.md."""

from __future__ import annotations

import contextlib
import hashlib
import os
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar

from .._base.http import Document
from .journal import Journal, current_try, running_step

T = TypeVar("T")


class Parent:
    """The waits and the children of one attempt. It is safe to use from threads."""

    journal: Journal  # set by the attempt

    def __init__(self, job: Document, set_waiting: Callable[[bool], None]) -> None:
        # An element's attempt number does not count its lost attempts.
        self._is_first_attempt = job["attempt"] == 1 and "index" not in job and not job.get("replay")
        self.task_id: str = job["task"]
        self.order_key: str = job.get("order_key", "")
        self.owner: str = job.get("owner", "")
        self.is_retry = job["attempt"] > 1
        self.reuses_children = True  # the task's option; set by the attempt
        self.token: str = job.get("token", "")
        self.backends: dict[object, Any] = {}  # maps a client's own backend to the backend with that token
        self.pid = os.getpid()
        self._job, self._set_waiting = job, set_waiting
        self._lock = threading.RLock()  # The garbage collector can end a wait while the lock is held.
        self._waits = 0
        self._children = Counter[tuple[str, int]]()  # by digest and the number of the step's try

    @property
    def is_first_attempt(self) -> bool:
        """Whether no earlier attempt, and no earlier try of the running step, can have submitted children."""
        return self._is_first_attempt and current_try().number == 1

    def add_waits(self, count: int) -> None:
        """Count waits, which can overlap. The job is waiting while the count is positive."""
        with self._lock:
            was_waiting = self._waits > 0
            self._waits += count
            if was_waiting != (self._waits > 0):
                self._set_waiting(not was_waiting)

    def adopt(self, request: Document) -> Document:
        """Return a task or workflow request that names this job as its parent."""
        self.journal.check_lease()
        job = self._job
        parent = f"{job['task']}.{job['index']}" if "index" in job else job["task"]
        return {**request, "parent": parent, "depth": job["depth"] + 1}

    def is_woken(self) -> bool:
        """Report whether the caller is being replayed after a suspension."""
        return bool(self.journal.progress().get("waiting")) and not running_step.get()

    def child_key(self, request: str) -> str:
        """Return an idempotency key that is the same until the next failure. Equal requests get different keys."""
        identity = f"{self.journal.origin()}/{self._job.get('index', 0)}"
        if step := running_step.get():  # A replay skips the step, which must not shift the counts of other children.
            identity += f"/{step.name}#{step.n}"
        if generation := self.journal.generation():
            identity += f"/generation {generation}"
        digest = hashlib.sha256(f"{identity}/{request}".encode()).hexdigest()[:32]
        counter = digest, current_try().number
        with self._lock:
            self._children[counter] += 1
            return f"py-{digest}-{self._children[counter]}"


class TimestampedRequest(dict[str, Any]):
    """A request that contains the time of its submit. `identity`, which lacks that time, identifies it as a child."""

    def __init__(self, request: Document, identity: Document) -> None:
        super().__init__(request)
        self.identity = identity


def with_child_priority(request: Document) -> Document:
    """Return a request with the default priority that child tasks have in version 1.1."""
    if "tasks" in request:
        return {**request, "tasks": {name: with_child_priority(step) for name, step in request["tasks"].items()}}
    return {"priority": 1, **request}


running_parent: ContextVar[Parent | None] = ContextVar("mwqueue.parent", default=None)
reuses_children = ContextVar("mwqueue.reuse", default=True)
_process_parent: Parent | None = None


def reuses_children_by_default() -> bool:
    """Return the application's default for the option `reuse_children`."""
    value = os.environ.get("MW_PYTHON_REUSE_CHILDREN") or "true"
    if value.lower() not in ("true", "false", "1", "0"):
        raise ValueError(f"MW_PYTHON_REUSE_CHILDREN must be true or false, not {value!r}")
    return value.lower() in ("true", "1")


def check_reuse_option(value: object) -> None:
    """Raise TypeError unless a value of the option `reuse_children` is valid."""
    if value is not None and value is not False:
        raise TypeError(
            f"reuse_children can only be False, not {value!r}: remove the option; "
            "to reuse a child after a failure of its parent, give the child a key, or declare the parent durable"
        )


@contextlib.contextmanager
def without_reuse() -> Iterator[None]:
    """Make the block submit new child tasks in every attempt, even after a snooze or a crash."""
    token = reuses_children.set(False)
    try:
        yield
    finally:
        reuses_children.reset(token)


def set_process_parent(parent: Parent | None) -> None:
    """Name the only attempt that this process is running, for threads that have not inherited its context."""
    global _process_parent
    _process_parent = parent


def acting_parent() -> Parent | None:
    """Return the attempt whose token the caller uses."""
    return running_parent.get() or _process_parent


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
