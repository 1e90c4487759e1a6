"""One attempt's view of its task's journal. docs/reference/remote-workers.md specifies the rules."""

from __future__ import annotations

import concurrent.futures
import contextlib
import hashlib
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from typing import NamedTuple

from ._errors import Permanent, Stopped, Suspended
from ._http import Document
from ._journal_failures import FailedStep, Trail
from ._options import format_duration

Exchange = Callable[[str, Document], Future[Document]]
"""Posts to "journal", "origin" or "entries". After an error, the reply has the field `stale` or `refused`."""

_MAX_NAME = 200
_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")


class Key(NamedTuple):
    """Identifies an entry. `n` counts the attempt's calls with this kind and name."""

    kind: str
    name: str
    n: int


running_step: ContextVar[Key | None] = ContextVar("mwqueue.step", default=None)


def check_name(name: object) -> None:
    """Raise `ValueError` for an invalid name or topic."""
    if not isinstance(name, str) or not 0 < len(name.encode()) <= _MAX_NAME or _CONTROL.search(name):
        raise ValueError(f"a name or topic must be a text of 1 to 200 bytes without control characters: {name!r:.80}")


def new_future() -> Future[Document]:
    """Return a future that its waiters cannot cancel."""
    future: Future[Document] = Future()
    future.set_running_or_notify_cancel()
    return future


def block_on(future: Future[Document]) -> Document:
    """Wait in short intervals, because the thread pool can stop a job only while it runs Python code."""
    while not future.done():
        concurrent.futures.wait([future], 0.1)
    return future.result()


class Journal:
    """Numbers the calls, and holds the loaded entries. It is safe to use from threads."""

    def __init__(self, job: Document, exchange: Exchange) -> None:
        self._job, self._exchange = job, exchange
        self._lock = threading.RLock()
        self._calls = Counter[object]()
        self._loading: Future[Document] | None = None
        self._is_loaded = not job.get("replay") and job["attempt"] == 1  # A 1.1.0 master does not set replay.
        self._refusal: Permanent | None = None
        self._running_steps: set[Future[Document]] = set()
        self._trail = Trail()
        self._progress: Document | None = None if job.get("replay") and "index" not in job else {}
        self._unstored: list[FailedStep] = []
        self._storing: list[Future[Document]] = []  # the requests that store failures
        self.entries: dict[Key, Document] = {}
        self.errors: dict[Key, str] = {}  # the failures that this attempt replays
        self.report: Document | None = None
        """Set if the attempt is suspended or stale. It overrides whatever the function returns or raises."""

    def next_key(self, kind: str, name: str) -> Key:
        """Validate and count a call."""
        check_name(name)
        if outer := running_step.get():
            raise self.refuse(f"cannot call {kind}({name!r}) inside the step {outer.name!r}; call it from the task")
        if "index" in self._job:
            raise self.refuse(f"the elements of a job array cannot call {kind}; submit separate tasks with submit_all")
        with self._lock:
            self._calls[kind, name] += 1
            self._trail.calls += 1
            return Key(kind, name, self._calls[kind, name])

    def progress(self) -> Document:
        """Return the journal's `origin` and `waiting`, if it has them. The first call of a replay waits for them."""
        if self._progress is None:
            # Errors are ignored: a plain task needs no journal, and may submit a cleanup after its cancellation.
            self._progress = block_on(self._exchange("origin", {}))
        return self._progress

    def origin(self) -> str:
        """Return an idempotency key that a durable function keeps after a resume."""
        return str(self.progress().get("origin") or self._job["idempotency_key"])

    def effect_key(self, request: str) -> str:
        """Return an idempotency key that is the same in every attempt. Equal requests get different keys."""
        identity = self.origin(), self._job.get("index"), *(running_step.get() or ()), request
        digest = hashlib.sha256(ascii(identity).encode()).hexdigest()[:32]
        with self._lock:
            self._calls[digest] += 1
            return f"py-{digest}-{self._calls[digest]}"

    def load(self) -> Future[Document] | None:
        """Return the pending request for the stored entries, whose reply `index` needs, or None."""
        with self._lock:
            if not self._is_loaded and not self._loading:
                self._loading = self._exchange("journal", {})
            return self._loading

    def index(self, reply: Document) -> None:
        """Accept the reply of `load`."""
        with self._lock:
            if self._is_loaded:
                return
            for entry in self.accept(reply)["entries"] or ():
                key = Key(entry["kind"], entry["name"], entry["n"])
                if not entry.get("failed"):
                    self.entries[key] = entry
                elif not entry.get("rerun"):
                    self.errors[key] = entry.get("error", "")
            self._is_loaded, self._loading = True, None

    def record(self, key: Key, fields: Document) -> Future[Document]:
        """Request an entry, which is stored unless it exists. Pass the reply to `accept`."""
        if (entry := self.entries.get(key)) and entry["done"] and not entry.get("blob"):
            (future := new_future()).set_result(entry)
            return future
        return self._exchange("entries", key._asdict() | fields)

    def accept(self, reply: Document) -> Document:
        """Return a reply, or raise its error. A wait that is not done suspends the attempt."""
        if "refused" in reply:
            raise self.refuse(reply["refused"])
        if "stale" in reply:
            self.report = self.report or {"outcome": "interrupted"}
            raise Stopped
        if reply.get("awaits") and not self.report:
            delay = format_duration(max(0, reply.get("retry_after", 0)))
            self.report = {"outcome": "snoozed", "awaits": reply["awaits"], "retry_after": delay}
        if reply.get("done"):
            with self._lock:
                self._trail.complete(reply)
        return reply

    def refuse(self, reason: str) -> Permanent:
        """Return an error that fails the task even if it is caught, so that no retry loop repeats a step's effect."""
        self._refusal = self._refusal or Permanent(reason)
        return self._refusal

    def raise_if_ended(self) -> None:
        """Raise the exception that ends a suspended, stale or refused attempt."""
        if self.report:
            raise Suspended(self.report["awaits"]) if "awaits" in self.report else Stopped()
        if self._refusal:
            raise self._refusal

    def steps_to_finish(self) -> list[Future[Document]]:
        """Return the concurrent steps that must store their results before the attempt ends."""
        with self._lock:
            return list(self._running_steps) if self.report else []

    @contextlib.contextmanager
    def running(self, key: Key) -> Iterator[None]:
        """Mark a step as running."""
        finished = new_future()
        with self._lock:
            self.raise_if_ended()
            self._running_steps.add(finished)
        token = running_step.set(key)
        try:
            yield
        finally:
            with self._lock:
                self._running_steps.remove(finished)
            finished.set_result({})
            running_step.reset(token)

    def note_failure(self, key: Key, error: BaseException, text: str) -> None:
        """Remember a failed call. It is stored when the task continues with another call."""
        with self._lock:
            self._trail.failures.append(failure := FailedStep(key.name, key.n, error, text, self._trail.calls))
            if key not in self.errors:
                self._unstored.append(failure)

    def store_failures(self) -> list[Future[Document]]:
        """Return the requests that must finish before the next call. Pass their replies to `accept`."""
        with self._lock:
            if self.report or self._refusal:
                return []
            self._storing = [each for each in self._storing if not each.done()]
            self._storing += [self._exchange("entries", each.request()) for each in self._unstored]
            self._unstored.clear()
            return list(self._storing)

    def reopen(self, error: BaseException) -> list[Future[Document]]:
        """Request that the next attempt runs the steps that have caused the task's exception."""
        with self._lock:
            causes = [] if self.report or self._refusal else self._trail.causes(error)
            return [self._exchange("entries", each.request() | {"rerun": True}) for each in causes]
