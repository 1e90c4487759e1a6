"""The journal of a function without `durable=True`. The Go package internal/policy/journal specifies its rules.

Such a function stores a failure only if it continues, and infers from its final exception which steps run again.
Steps with one name are matched by position, with a warning if their arguments have changed. After a crash or a
shutdown, the function keeps an unsuccessful child if the journal has later entries.

These mistakes only add a warning to the attempt: concurrent waits, of which only the first wakes the task; a step or a
wait inside a Django transaction; and an enqueue of the outbox or of `django.tasks` outside a step, which every replay
repeats.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any, NamedTuple

from .._base.http import Document
from .._base.options import format_duration
from .._context.attempt_tasks import note_journal_call
from .._context.journal import Exchange, Journal, Key, block_on, new_future, running_step
from .journal_errors import detail_of, error_in
from .journal_values import call_async, call_plain, encode_step

_log = logging.getLogger("mwqueue")
_MAX_ERROR = 2 << 10
_MAX_SENT_PER_ENTRY = 500
_SCALARS = (str, int, float, bool, type(None))


class UndeclaredJournal(Journal):
    """Performs the steps and waits of an undeclared function. Each method returns the call's entry."""

    def __init__(self, job: Document, exchange: Exchange) -> None:
        super().__init__(job, exchange)
        self._trail = Trail()
        self._failures: dict[Key, Document] = {}  # the failures that this attempt replays
        self._reopened: set[Key] = set()  # the failures that run again
        self._unstored: list[FailedStep] = []
        self._storing: list[Future[Document]] = []  # the requests that store failures
        self._enqueued = ""  # see note_enqueue

    def step(self, name: str, function: Callable[[], Any], hint: Any, identity: str) -> Document:
        key = self._begin("step", name)
        if key in self.entries:
            return self.accept(block_on(self._record(key, {})))
        with self._trying(key) as started:
            value = encode_step(self, name, call_plain(name, function), hint)
            reply = block_on(self._record(key, self._result_fields(value, identity) | self.took(key, started)))
        return self.accept(reply)

    async def astep(self, name: str, function: Callable[[], Any], hint: Any, identity: str) -> Document:
        key = await self._abegin("step", name)
        if key in self.entries:
            return self.accept(await asyncio.wrap_future(self._record(key, {})))
        with self._trying(key) as started:
            value = encode_step(self, name, await call_async(function), hint)
            fields = self._result_fields(value, identity) | self.took(key, started)
            reply = await asyncio.wrap_future(self._record(key, fields))
        return self.accept(reply)

    def _result_fields(self, value: str, identity: str) -> Document:
        if identity:
            return {"value": value, "detail": identity}
        return {"value": value}

    def wait(self, kind: str, name: str, fields: Document) -> Document:
        entry = self.accept(block_on(self._record(self._begin(kind, name), fields)))
        self._check()
        return entry

    async def await_(self, kind: str, name: str, fields: Document) -> Document:
        entry = self.accept(await asyncio.wrap_future(self._record(await self._abegin(kind, name), fields)))
        await self._acheck()
        return entry

    def origin(self) -> str:
        if self.progress().get("declared") and not self.progress().get("legacy"):
            raise self.refuse(
                "the journal belongs to a function with durable=True, but this worker's code lacks the declaration: "
                'deploy it, and continue with "mw resume"'
            )
        return super().origin()

    def has_passed(self, child: str, was_interrupted: Callable[[], bool]) -> bool:
        if running_step.get() or not self.progress().get("origin") or not was_interrupted():
            return False
        if loading := self.load():
            self._index(block_on(loading))
        return any(key.n > self._calls[key.kind, key.name] for key in self.entries)

    def _was_sent(self, digest: str) -> bool:
        # A load would create a journal for a plain task.
        if self.progress().get("origin") and (loading := self.load()):
            self._index(block_on(loading))
        return super()._was_sent(digest)

    def next_key(self, kind: str, name: str) -> Key:
        with self._lock:
            key = super().next_key(kind, name)
            self._trail.calls += 1
            return key

    def _called_in_transaction(self, problem: str) -> None:
        self._warn("step_in_transaction", problem)

    def note_enqueue(self, handler: str) -> None:
        self._enqueued = handler

    def _begin(self, kind: str, name: str) -> Key:
        key = self.next_key(kind, name)
        if loading := self.load():
            self._index(block_on(loading))
        for storing in self._store_failures():
            self.accept(block_on(storing))
        self._check()
        return key

    async def _abegin(self, kind: str, name: str) -> Key:
        key = self.next_key(kind, name)  # before any await, so that concurrent calls are numbered as they start
        note_journal_call()
        if loading := self.load():
            self._index(await asyncio.wrap_future(loading))
        for storing in self._store_failures():
            self.accept(await asyncio.wrap_future(storing))
        await self._acheck()
        return key

    def _check(self) -> None:
        """End a suspended attempt. Concurrent steps finish first, unless they may need this thread's event loop."""
        if asyncio._get_running_loop() is None:
            for running in self.steps_to_finish():
                block_on(running)
        self.raise_if_ended()

    async def _acheck(self) -> None:
        for running in self.steps_to_finish():
            await asyncio.wrap_future(running)
        self.raise_if_ended()

    def _index(self, reply: Document) -> None:
        with self._lock:
            if self._is_loaded:
                return
            for entry in self.accept(reply)["entries"] or ():
                self._recorded.update(entry.get("sent", ()))
                if not entry.get("failed"):
                    self.entries[Key.of(entry)] = entry
                elif not entry.get("rerun"):
                    self._failures[Key.of(entry)] = entry
                else:
                    self._reopened.add(Key.of(entry))
            self._is_loaded, self._loading = True, None

    def _record(self, key: Key, fields: Document) -> Future[Document]:
        """Request an entry, which is stored unless it exists. Pass the reply to `accept`."""
        if (entry := self.entries.get(key)) and entry["done"] and not entry.get("blob"):
            (future := new_future()).set_result(entry)
            return future
        with self._lock:
            sent = sorted(self._accepted - self._recorded)[:_MAX_SENT_PER_ENTRY]
        if sent:
            fields = fields | {"sent": sent}
        return self._exchange("entries", key._asdict() | fields)

    def accept(self, reply: Document) -> Document:
        """Return a reply, or raise its error. A wait that is not done suspends the attempt."""
        super().accept(reply)
        with self._lock:
            self._recorded.update(reply.get("sent", ()))
        if reply.get("awaits") and not self.report:
            delay = format_duration(max(0, reply.get("retry_after", 0)))
            self.report = {"outcome": "snoozed", "awaits": reply["awaits"], "retry_after": delay}
            if self._enqueued:  # This is not an error, because the function may skip the enqueue in a replay.
                text = f"a replay repeats the outbox enqueue of {self._enqueued}; move it into a step"
                self._warn("repeated_enqueue", text)
        elif reply.get("awaits") and self.report and (first := self.report.get("awaits")):
            remedy = "to wait for either, use durable=True and mwqueue.select"
            self._warn("concurrent_waits", f"only {first} wakes the task, not {reply['awaits']}; {remedy}")
        if reply.get("done"):
            with self._lock:
                self._trail.complete(reply)
        return reply

    @contextlib.contextmanager
    def _trying(self, key: Key) -> Iterator[float]:
        """Surround a step, and yield the time of its start."""
        if entry := self._failures.get(key):
            replayed = stored_error(entry)
            names = ("error", "detail", "took")
            self._note_failure(key, replayed, {name: entry[name] for name in names if name in entry})
            raise replayed
        if key in self._reopened:
            self._warn_about_later_steps(key)
        with self.running(key):
            started = time.perf_counter()
            try:
                yield started
            except (Exception, asyncio.CancelledError) as error:
                # A task that continues after a cancelled step has used asyncio.timeout or asyncio.wait_for.
                seen = error if isinstance(error, Exception) else TimeoutError()
                fields = self.took(key, started) | {"error": encode_error(seen, self.mask)}
                fields["detail"] = detail_of(seen, self.mask)
                self._note_failure(key, error, fields)
                raise

    def _warn_about_later_steps(self, key: Key) -> None:
        unreached = (each for each in self.entries if each.kind == "step" and each.n > self._calls["step", each.name])
        if later := next(unreached, None):
            self._warn(
                "repeated_step",
                f"the failed step {key.name!r} runs again although the later step {later.name!r} has finished; "
                "if that step is a compensation, declare the function with durable=True",
            )

    def _warn(self, code: str, text: str) -> None:
        """Add a warning to the attempt's record, and log it if its code is new."""
        if self.warnings.add(code, text):
            _log.warning("%s", text)

    def _note_failure(self, key: Key, error: BaseException, fields: Document) -> None:
        """Remember a failed call. It is stored when the task continues with another call."""
        with self._lock:
            if self.is_closed:
                return
            self._trail.failures.append(failure := FailedStep(key.name, key.n, error, fields, self._trail.calls))
            if key not in self._failures:
                self._unstored.append(failure)

    def _store_failures(self) -> list[Future[Document]]:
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
            causes = [] if self.report or self._refusal else self._trail.causes(error, self.is_stopping)
            return [self._exchange("entries", each.request() | {"rerun": True}) for each in causes]


class FailedStep(NamedTuple):
    name: str
    n: int
    error: BaseException
    stored: Document  # the stored form of the error
    at: int

    def request(self) -> Document:
        return {"kind": "step", "name": self.name, "n": self.n, "failed": True, **self.stored}


class Trail:
    """Records failures, including replayed failures, and later progress. Its clock counts the calls that have begun."""

    def __init__(self) -> None:
        self.calls = self._last_step = self._last_wait = 0
        self.failures: list[FailedStep] = []
        self._succeeded = Counter[str]()  # the highest successful call of each step name

    def complete(self, entry: Document) -> None:
        """Note an entry that is done."""
        if entry["kind"] == "step":
            self._last_step = self.calls
            self._succeeded[entry["name"]] = max(entry["n"], self._succeeded[entry["name"]])
        else:
            self._last_wait = self.calls
            if entry["kind"] == "receive" and not entry.get("timed_out"):
                self._last_step = self.calls  # A message is progress too.

    def causes(self, error: BaseException, is_stopped: bool) -> list[FailedStep]:
        """Return the steps that must run again after the task has raised an exception."""
        failures = [each for each in self.failures if each.n >= self._succeeded[each.name]]
        if not failures:
            return []
        chain, last = chain_of(error), failures[-1].at
        named = max((each.at for each in failures if id(each.error) in chain), default=None)
        since = max(self._last_step, self._last_wait)  # No stored progress depends on later failures.
        if is_stopped:  # The next attempt must continue what this attempt was doing, such as a compensation.
            named = None
        elif named is None and last >= self._last_step and isinstance(error, Exception | SystemExit):
            named = last  # A retry loop has given up after its last sleep.
        return [each for each in failures if each.at == named or each.at >= since]


def chain_of(error: BaseException) -> set[int]:
    """Return the identities of an exception and of all exceptions that it wraps."""
    seen: set[int] = set()
    unread: list[BaseException | None] = [error]
    while unread:
        if (each := unread.pop()) is not None and id(each) not in seen:
            seen.add(id(each))
            unread.append(each.__cause__)  # An unrelated error in an except block has only a __context__.
            if isinstance(each, BaseExceptionGroup):
                unread += each.exceptions
    return seen


def stored_error(entry: Document) -> BaseException:
    """Return the exception of a failed entry, which mwqueue 1.2 may have written."""
    error = error_in(entry)
    return decode_error(entry.get("error", "")) if error is None else error


def encode_error(error: Exception, mask: Callable[[str], str]) -> str:
    """Encode an exception's classes and its scalar attributes, so that a replay takes the same `except` clause."""

    def short(value: Any) -> Any:
        return mask(value)[:300] if isinstance(value, str) else value

    classes = [[cls.__module__, cls.__qualname__] for cls in type(error).__mro__ if issubclass(cls, Exception)]
    args = [short(each if isinstance(each, _SCALARS) else repr(each)) for each in error.args]
    named = vars(error) | ({"errno": error.errno} if isinstance(error, OSError) else {})
    fields = {name: short(value) for name, value in named.items() if isinstance(value, _SCALARS)}
    for parts in (classes, args, fields), (classes, [], fields), (classes, args, {}):
        if len(text := json.dumps(parts)) <= _MAX_ERROR:
            return text
    return json.dumps((classes[:3], [], {}))


def decode_error(text: str) -> Exception:
    """Invert `encode_error`. It imports nothing, and uses a base class if the class is not available."""
    with contextlib.suppress(ValueError, TypeError):
        classes, args, fields = json.loads(text)
        for module, name in classes:
            with contextlib.suppress(LookupError, TypeError, AttributeError):
                cls: Any = sys.modules[module]
                for part in name.split("."):
                    cls = vars(cls)[part]
                if issubclass(cls, Exception):
                    error: Exception = cls.__new__(cls)
                    error.args = tuple(args)
                    for field, value in fields.items():
                        setattr(error, field, value)
                    return error
    return RuntimeError(text)
