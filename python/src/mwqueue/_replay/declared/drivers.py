"""The two ways to run a call of a declared function: by blocking, and with asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import itertools
import math
import threading
import time
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextvars import Context
from typing import Any, Concatenate, NoReturn, ParamSpec, Protocol, TypeVar

from ..._base.http import Document
from ..._context.attempt_tasks import has_other_tasks, note_journal_call
from ..._context.helper_threads import to_thread
from ..._context.journal import Key, block_on
from .journal import DeclaredJournal, recording

P = ParamSpec("P")
T = TypeVar("T")

# An outcome takes two or three iterations of the event loop to pass through each gather, task group or wait_for.
_SETTLE_ITERATIONS = 24

_NO_TIMEOUTS = (
    "asyncio.timeout and asyncio.wait_for cannot limit a wait that suspends the task; "
    "pass timeout to areceive or aselect"
)


class Driver(Protocol):
    """The operations in which a call can block."""

    journal: DeclaredJournal

    async def reply(self, request: Future[Document]) -> Document:
        """Wait for the reply to a journal request, and raise its error."""

    async def call(self, function: Callable[[], T]) -> T:
        """Run a function that blocks."""

    async def sleep(self, seconds: float) -> None: ...

    def turn(self, position: float = math.inf) -> contextlib.AbstractAsyncContextManager[None]:
        """Wait until the call may store or replay its outcome. `position` is a loaded entry's place in the journal."""

    async def hold(self, key: Key) -> bool:
        """Wait until the replay may deliver a call's outcome, and report whether the call has had to wait."""

    async def suspend(self, reply: Document) -> NoReturn:
        """End the attempt with a wait or backoff, once the concurrent steps have finished."""

    def check_wait(self) -> None:
        """Raise an error if the caller cannot wait."""

    def has_deadline(self) -> bool:
        """Report whether the function has an asyncio timeout that may limit the call."""

    def is_async(self) -> bool:
        """Report whether the call runs on the event loop, so that other calls can continue while it waits."""


Call = Callable[Concatenate[Driver, P], Coroutine[Any, Any, T]]


def run(journal: DeclaredJournal, call: Call[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Run a call in the calling thread."""
    coroutine = call(_BlockingDriver(journal), *args, **kwargs)
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("a blocking call has yielded")


async def arun(journal: DeclaredJournal, call: Call[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Run a call on the event loop."""
    note_journal_call()
    scheduler = _schedulers.get(journal)
    if not scheduler or scheduler.loop is not asyncio.get_running_loop():
        scheduler = _schedulers[journal] = _Scheduler()
    scheduler.calls += 1
    try:
        return await call(_AsyncDriver(journal, scheduler), *args, **kwargs)
    finally:
        scheduler.calls -= 1
        scheduler.settle()


class _BlockingDriver:
    def __init__(self, journal: DeclaredJournal) -> None:
        self.journal = journal

    async def reply(self, request: Future[Document]) -> Document:
        return self.journal.accept(block_on(request))

    async def call(self, function: Callable[[], T]) -> T:
        return function()

    async def sleep(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while (remaining := deadline - time.monotonic()) > 0:
            time.sleep(min(remaining, 0.1))  # The thread pool can stop a job only while it runs Python code.

    @contextlib.asynccontextmanager
    async def turn(self, position: float = math.inf) -> AsyncIterator[None]:
        is_write = position == math.inf and asyncio._get_running_loop() is None
        with self.journal.write_turn if is_write else contextlib.nullcontext():
            yield

    async def hold(self, key: Key) -> bool:
        if asyncio._get_running_loop():  # The earlier calls may need this thread.
            return False
        if released := self.journal.turns.arrive(key):
            block_on(released)
        return bool(released)

    async def suspend(self, reply: Document) -> NoReturn:
        self.journal.suspend(reply)
        if asyncio._get_running_loop() is None:  # Otherwise the steps may need this thread.
            for running in self.journal.steps_to_finish():
                block_on(running)
        _end(self.journal)

    def check_wait(self) -> None:
        if threading.get_ident() != self.journal.thread:
            raise self.journal.refuse("only the thread that runs a durable function can wait; use mwqueue.select")

    def has_deadline(self) -> bool:
        return False

    def is_async(self) -> bool:
        return False


class _AsyncDriver:
    def __init__(self, journal: DeclaredJournal, scheduler: _Scheduler) -> None:
        self.journal, self._scheduler = journal, scheduler

    async def reply(self, request: Future[Document]) -> Document:
        return self.journal.accept(await asyncio.wrap_future(request))

    async def call(self, function: Callable[[], T]) -> T:
        return await to_thread(function)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def turn(self, position: float = math.inf) -> contextlib.AbstractAsyncContextManager[None]:
        return self._scheduler.turn(position)

    async def hold(self, key: Key) -> bool:
        if released := self.journal.turns.arrive(key):
            await asyncio.wrap_future(released)
        return bool(released)

    async def suspend(self, reply: Document) -> NoReturn:
        await self._scheduler.park()
        if reply["kind"] not in ("step", "continue") and self.has_deadline():
            raise self.journal.refuse(_NO_TIMEOUTS)
        self.journal.suspend(reply)
        await asyncio.sleep(0)  # The other parked calls add their waits before the function sees the suspension.
        _end(self.journal)

    def check_wait(self) -> None:
        if _has_timeout():
            raise self.journal.refuse(_NO_TIMEOUTS)

    def has_deadline(self) -> bool:
        return any(context.run(recording) is self.journal for context in _contexts_of_timeouts())

    def is_async(self) -> bool:
        return True


def _end(journal: DeclaredJournal) -> NoReturn:
    journal.raise_if_ended()
    raise AssertionError("the attempt has not ended")


def _has_timeout() -> bool:
    """Report whether an `asyncio.timeout` limits the calling task. Only the standard event loop reveals its timers."""
    for timer in getattr(asyncio.get_running_loop(), "_scheduled", ()):
        owner = getattr(getattr(timer, "_callback", None), "__self__", None)
        if isinstance(owner, asyncio.Timeout) and getattr(owner, "_task", None) is asyncio.current_task():
            return True
    return False


def _contexts_of_timeouts() -> Iterator[Context]:
    """Yield the contexts that have a running `asyncio.timeout`, or a timeout in `asyncio.wait_for` or `wait`."""
    for timer in getattr(asyncio.get_running_loop(), "_scheduled", ()):
        callback = getattr(timer, "_callback", None)
        is_timeout = isinstance(getattr(callback, "__self__", None), asyncio.Timeout)
        if is_timeout or getattr(callback, "__name__", "") == "_release_waiter":
            yield timer._context.copy()


class _Scheduler:
    """Gives concurrent calls their outcomes one at a time, in the journal's order.

    The function reacts to each outcome before it gets the next, in the first run and in a replay. `asyncio.wait`
    therefore has the same winner, `gather` raises the same exception, and later calls get the same numbers.
    """

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.calls = 0  # the unfinished calls
        self._queue: list[tuple[float, int, asyncio.Future[None]]] = []
        self._arrivals = itertools.count()
        self._parked: set[asyncio.Future[None]] = set()
        self._holder: asyncio.Future[None] | None = None  # the call whose turn it is
        self._countdown = 0

    @contextlib.asynccontextmanager
    async def turn(self, position: float) -> AsyncIterator[None]:
        if not has_other_tasks():
            yield
            return
        granted = self.loop.create_future()
        heapq.heappush(self._queue, (position, next(self._arrivals), granted))
        self.settle()
        try:
            await granted
            yield
        finally:
            if self._holder is granted:
                self._holder = None
            self.settle()

    async def park(self) -> None:
        """Wait until every unfinished call is parked, so that a wait does not starve the other branches."""
        self._parked.add(released := self.loop.create_future())
        self.settle()
        try:
            await released
        finally:
            self._parked.remove(released)

    def settle(self) -> None:
        """Choose the next call, after the function has had time to react to the last event."""
        if self._countdown:
            self._countdown = _SETTLE_ITERATIONS
        elif self._queue or self._parked:
            self._countdown = _SETTLE_ITERATIONS
            self.loop.call_soon(self._tick)

    def _tick(self) -> None:
        self._countdown -= 1
        if self._countdown:
            self.loop.call_soon(self._tick)
            return
        while self._queue and not self._holder:
            _, _, granted = heapq.heappop(self._queue)
            if not granted.done():
                self._holder = granted
                granted.set_result(None)
        if len(self._parked) == self.calls:
            for released in self._parked:
                if not released.done():
                    released.set_result(None)


_schedulers = weakref.WeakKeyDictionary[DeclaredJournal, _Scheduler]()
