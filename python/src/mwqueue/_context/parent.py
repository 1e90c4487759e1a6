"""A running job as the parent of other tasks. See docs/guides/durable-functions.md."""

from __future__ import annotations

import contextlib
import hashlib
import logging
import os
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar

from .._base.http import Document
from .._base.warnings import log
from .journal import Journal, running_step

T = TypeVar("T")


class Parent:
    """The waits and the children of one attempt. It is safe to use from threads."""

    journal: Journal  # set by the attempt

    def __init__(self, job: Document, set_waiting: Callable[[bool], None]) -> None:
        # An element's attempt number does not count its lost attempts.
        self.is_first_attempt = job["attempt"] == 1 and "index" not in job and not job.get("replay")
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
        self._children = Counter[str]()  # by digest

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

    def note_reuse(self, child: str, request: Document) -> None:
        """Warn that a submit has returned the child of an earlier attempt. An attempt names only its first."""
        kind = request.get("handler") or ("workflow" if "tasks" in request else "command")
        text = (
            f"reusing the child {child} ({kind}) of an earlier attempt, so this submit creates no task; "
            'to create one in every attempt, set reuse_children=False, or submit inside "with mwqueue.without_reuse():"'
        )
        if self.journal.warnings.add("reused_child", text):
            logging.getLogger("mwqueue").warning("%s", text)

    def child_key(self, request: str) -> str:
        """Return an idempotency key that is the same in every attempt. Equal requests get different keys."""
        identity = f"{self.journal.origin()}/{self._job.get('index', 0)}"
        if step := running_step.get():  # A replay skips the step, which must not shift the counts of other children.
            identity += f"/{step.name}#{step.n}"
        digest = hashlib.sha256(f"{identity}/{request}".encode()).hexdigest()[:32]
        with self._lock:
            self._children[digest] += 1
            return f"py-{digest}-{self._children[digest]}"


class TimestampedRequest(dict[str, Any]):
    """A request that contains the time of its submit. `identity`, which lacks that time, identifies it as a child.

    Without `is_reusable`, every attempt creates a new child, and the identity serves only to warn about that.
    """

    def __init__(self, request: Document, identity: Document, is_reusable: bool) -> None:
        super().__init__(request)
        self.identity, self.is_reusable = identity, is_reusable

    def warn_repeated(self) -> None:
        """Warn that this request creates a task, although an earlier attempt has made the same request."""
        log(
            "repeated_enqueue",
            f"an earlier attempt has already enqueued {self['handler']} with these arguments, and this enqueue "
            "creates another task; to reuse the first task, declare the parent durable; "
            'to confirm the repetition, set reuse_children to False, or enqueue inside "with mwqueue.without_reuse():"',
        )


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


@contextlib.contextmanager
def without_reuse() -> Iterator[None]:
    """Make the block submit new child tasks in every attempt, instead of reusing an earlier attempt's children."""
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
