"""What plain tasks and durable functions share of a journal. docs/reference/remote-workers.md specifies the rules."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import hashlib
import math
import re
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from typing import NamedTuple

from .._base.errors import NotFound, Permanent, Stopped, Suspended
from .._base.http import Document
from .._base.masking import stored_masked
from .._base.warnings import AttemptWarnings
from .open_transactions import OpenTransactions
from .output import Output

Exchange = Callable[[str, Document], Future[Document]]
"""Posts to "journal", "origin", "entries" or "lease". After an error, the reply has `stale` or `refused`."""

_MAX_NAME = 200
_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")


class Key(NamedTuple):
    """Identifies an entry. `n` counts the attempt's calls with this kind and name."""

    kind: str
    name: str
    n: int

    def __str__(self) -> str:
        return f"{self.kind}:{self.name}#{self.n}"

    @classmethod
    def of(cls, entry: Document) -> Key:
        return cls(entry["kind"], entry["name"], entry["n"])


running_step: ContextVar[Key | None] = ContextVar("mwqueue.step", default=None)


class StepTry(NamedTuple):
    """One try of a step."""

    number: int = 1
    failures: int = 0  # the earlier tries, without those that have ended with a snooze


_step_try: ContextVar[StepTry] = ContextVar("mwqueue.step_try")


def current_try() -> StepTry:
    """Return the try of the running step, or a first try outside a step."""
    return _step_try.get(StepTry()) if running_step.get() else StepTry()


@contextlib.contextmanager
def after_tries(tries: int, snoozes: int) -> Iterator[None]:
    """Run the block as the try of a step that follows the given tries."""
    token = _step_try.set(StepTry(tries + 1, tries - snoozes))
    try:
        yield
    finally:
        _step_try.reset(token)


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
    """One attempt's view of its task's journal. It numbers the calls, and is safe to use from threads."""

    def __init__(self, job: Document, exchange: Exchange) -> None:
        self._job, self._exchange = job, exchange
        self._lock = threading.RLock()
        self._calls = Counter[object]()
        self._lease_ends: float = job.get("lease_ends", math.inf)  # The supervisor may have renewed it since.
        self._refusal: Permanent | None = None
        self._rejection = ""  # why the journal has refused a request
        self._running_steps: set[Future[Document]] = set()
        self._unfinished_steps: set[Key] = set()
        self._progress: Document | None = None if job.get("replay") and "index" not in job else {}
        self._recorded: set[str] = set()  # the digests that the entries of a legacy journal list as sent
        self._transactions = OpenTransactions()
        self.entries: dict[Key, Document] = {}
        self.is_stopping = False
        """Set before the worker interrupts the function."""
        self.is_closed = False
        """Set when the function has ended, so that its remaining threads and tasks start no further calls."""
        self.is_cancelled = False
        """Set when a call has raised `Cancelled`."""
        self.warnings = AttemptWarnings()
        self.report: Document | None = None
        """Set if the attempt is suspended or stale. It overrides whatever the function returns or raises."""

    def function_scope(self) -> contextlib.AbstractContextManager[None]:
        """Return the context in which the function runs, without its middleware."""
        return contextlib.nullcontext()

    def next_key(self, kind: str, name: str) -> Key:
        """Validate and count a call."""
        self.check_call(kind, name)
        with self._lock:
            self._calls[kind, name] += 1
            return Key(kind, name, self._calls[kind, name])

    def check_call(self, kind: str, name: str) -> None:
        """Raise an error if the caller cannot use the journal."""
        check_name(name)
        if self.is_closed:
            raise Stopped(f"cannot call {kind}({name!r}), because the task's function has ended")
        if outer := running_step.get():
            raise self.refuse(f"cannot call {kind}({name!r}) inside the step {outer.name!r}; call it from the task")
        if database := self._transactions.database():
            raise self.refuse(
                f"{kind}({name!r}) is called inside a transaction of the database {database!r}, whose rollback "
                "would not undo the journal; move the whole transaction into one step, or make the call outside it"
            )

    def item_fields(self) -> Document | None:
        """Return the further fields of an item that the caller emits, or None if the item must not be sent."""
        return {}

    def progress(self) -> Document:
        """Return the journal's `origin` and `waiting`, if it has them. The first call of a replay waits for them."""
        if self._progress is None:
            # Errors are ignored: a plain task needs no journal, and may submit a cleanup after its cancellation.
            self._progress = block_on(self._exchange("origin", {}))
        return self._progress

    def origin(self) -> str:
        """Return an idempotency key that a durable function keeps after a resume."""
        self.raise_if_ended()  # A submit or a send must not compensate for a step that was only refused.
        if self.progress().get("declared") and not self.progress().get("legacy"):
            raise self.refuse(
                "the journal belongs to a function with durable=True, but this worker's code lacks the declaration: "
                'deploy it, and continue with "mw resume"'
            )
        return str(self.progress().get("origin") or self._job["idempotency_key"])

    def call_key(self, key: Key) -> str:
        """Return the idempotency key of one call, which is the same in every attempt and after a resume."""
        return str(uuid.uuid5(uuid.UUID(self.origin()), str(key)))

    def effect_key(self, request: str) -> str:
        """Return an idempotency key for an effect without an entry. Equal requests get different keys."""
        identity = self.origin(), self._job.get("index"), *(running_step.get() or ()), request
        digest = hashlib.sha256(ascii(identity).encode()).hexdigest()[:32]
        counter = digest, current_try().number
        with self._lock:
            self._calls[counter] += 1
            return f"py-{digest}-{self._calls[counter]}"

    def generation(self) -> int:
        """Return the number that selects the caller's children. It grows with each failure of the task."""
        return int(self._job.get("generation", 0))

    @contextlib.contextmanager
    def sending(self, message: str) -> Iterator[None]:
        """Surround a send without an entry. It succeeds if an earlier attempt's message reached a deleted task."""
        try:
            yield
        except NotFound:
            if running_step.get() or hashlib.sha256(ascii(message).encode()).hexdigest()[:32] not in self._recorded:
                raise

    def has_passed(self, child: str) -> bool:
        """Report whether stored progress can depend on the failure of a child that has no entry."""
        return False

    def took(self, key: Key, started: float) -> Document:
        """Return the field with the run time of a step's try, which began at the given `time.perf_counter`."""
        if key.kind != "step":
            return {}
        return {"took": max(round(time.perf_counter() - started, 6), 1e-6)}

    def mask(self, text: str) -> str:
        """Replace the values of the job's secrets."""
        return Output(self._job.get("secrets", {}).values()).sanitize(text)

    def name_secrets(self, text: str) -> str:
        """Replace the values of the job's secrets with their names."""
        secrets = self._job.get("secrets", {}).items()
        # One secret can contain another, so the longest comes first.
        for name, value in sorted(secrets, key=lambda secret: (-len(secret[1]), secret[0])):
            if value:
                text = text.replace(value, f"<secret {name}>")
        return text

    def accept(self, reply: Document) -> Document:
        """Return a reply, or raise its error."""
        if "refused" in reply:
            raise self._reject(reply["refused"])
        if "stale" in reply:
            raise self.interrupt()
        for entry in reply.get("entries") or (reply,):
            if entry.get("masked"):  # by a master of 1.6.0
                raise self._reject(stored_masked(f"the value of {entry['kind']} {entry['name']!r}"))
        return reply

    def _reject(self, reason: str) -> Permanent:
        self._rejection = self._rejection or reason
        return self.refuse(reason)

    def final_report(self) -> Document | None:
        """Return the report that overrides the function's own ending, if there is one."""
        if self._rejection and self.report and self.report["outcome"] == "snoozed":
            # After the suspension, a rejected concurrent step would repeat its effect.
            return {"outcome": "failed", "error": self.mask(self._rejection), "permanent": True}
        return self.report

    def refuse(self, reason: str) -> Permanent:
        """Return an error that fails the task even if it is caught, so that no retry loop repeats a step's effect."""
        self._refusal = self._refusal or Permanent(reason)
        return self._refusal

    def refuse_undeclared(self, call: str) -> Permanent:
        """Like `refuse`, for a call that needs the declaration.

        The load makes the journal a legacy journal, so that the declared function finds this task's children and
        messages after a resume. It fails only if the attempt has ended, or cannot use the journal.
        """
        if not self._refusal:
            block_on(self._exchange("journal", {}))
        return self.refuse(
            f"{call} needs the declaration durable=True, in @mwqueue.task or in the OPTIONS of a Django backend: "
            'deploy it, and continue with "mw resume"'
        )

    def interrupt(self, cause: str = "") -> Stopped:
        """Return an error that ends the attempt even if it is caught. The task runs again without using a retry."""
        self.report = self.report or {"outcome": "interrupted"} | ({"error": self.mask(cause)} if cause else {})
        return Stopped()

    def check_lease(self) -> None:
        """Raise `Stopped` if another attempt may have started. It must be the last action before an effect.

        It reads the clock, because a process that was frozen continues before its supervisor can stop it.
        """
        while (asked := time.monotonic()) >= self._lease_ends and not self.is_closed:
            self._lease_ends = asked + self.accept(block_on(self._exchange("lease", {})))["seconds"]

    def raise_if_ended(self) -> None:
        """Raise the exception that ends a suspended, stale or refused attempt."""
        if self.report:
            raise Suspended(self.report.get("awaits")) if self.report["outcome"] == "snoozed" else Stopped()
        if self._refusal:
            raise self._refusal

    def steps_to_finish(self) -> list[Future[Document]]:
        """Return the concurrent steps that must store their results before the attempt ends."""
        with self._lock:
            return list(self._running_steps) if self.report else []

    def is_unfinished(self, key: Key) -> bool:
        """Report whether a step is running, or was cancelled."""
        return key in self._unfinished_steps

    @contextlib.contextmanager
    def running(self, key: Key) -> Iterator[None]:
        """Mark a step as running."""
        finished = new_future()
        with self._lock:
            self.raise_if_ended()
            self._running_steps.add(finished)
            self._unfinished_steps.add(key)
        token = running_step.set(key)
        is_cancelled = False
        try:
            yield
        except asyncio.CancelledError:
            is_cancelled = True
            raise
        finally:
            with self._lock:
                if not is_cancelled:
                    self._unfinished_steps.discard(key)
                self._running_steps.remove(finished)
            finished.set_result({})
            running_step.reset(token)
