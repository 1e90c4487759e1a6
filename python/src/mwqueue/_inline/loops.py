"""Running an attempt under the same asyncio conditions as on a worker."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import threading
from collections.abc import Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor

from .._base.fork import PerProcess
from .._base.http import Document
from .._context.attempt_tasks import TrackingExecutor
from .._context.helper_threads import awaiting_thread
from .._running.attempt import Attempt
from .database_thread import (
    WaitingThread,
    as_sync_caller,
    database_thread_of,
    start_with_connections,
    use_database_thread,
)


class _Loops:
    """The event loops of async tasks. They last as long as the process, like the connection pools that use them.

    All tasks use the first loop. A further loop is needed only while a task blocks its loop to run a child.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.all: list[asyncio.AbstractEventLoop] = []
        self._blocked: set[asyncio.AbstractEventLoop | None] = set()

    def available(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._blocked.issuperset(self.all):
                loop = asyncio.new_event_loop()
                loop.set_default_executor(TrackingExecutor())
                threading.Thread(target=_serve, args=(loop,), name="mwqueue-inline", daemon=True).start()
                self.all.append(loop)
            return next(loop for loop in self.all if loop not in self._blocked)

    @contextlib.contextmanager
    def blocking(self, loop: asyncio.AbstractEventLoop | None) -> Iterator[None]:
        self._blocked.add(loop)
        try:
            yield
        finally:
            self._blocked.discard(loop)


_loops = PerProcess(_Loops)


def _serve(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        with contextlib.suppress(SystemExit, KeyboardInterrupt):  # The task that awaits the exception receives it.
            loop.run_forever()


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def is_on_task_loop() -> bool:
    """Report whether the caller runs on an event loop of the inline mode."""
    return _running_loop() in _loops.get().all


def run_attempt(attempt: Attempt) -> Document:
    """Run an attempt, and wait for its report."""
    callers_loop = _running_loop()
    loop_thread = threading.current_thread() if callers_loop else awaiting_thread.get()
    if not attempt.is_async and not loop_thread:
        return attempt.run()  # The calling thread has the test's database transaction.
    with _loops.get().blocking(callers_loop):
        if not loop_thread:
            this_thread = WaitingThread()
            with _started(attempt, this_thread) as report:
                this_thread.serve_until(report)
                return report.result()
        database_thread = database_thread_of(loop_thread)
        if attempt.is_async:
            with _started(attempt, database_thread) as report:
                return report.result()
        if database_thread and (result := start_with_connections(database_thread, attempt.run)):
            return result.result()
        context, call = contextvars.copy_context(), functools.partial(as_sync_caller, attempt.run)
        if not callers_loop:
            return context.run(call)
        with ThreadPoolExecutor(1) as thread:  # A plain function may call asyncio.run, or use Django's ORM.
            return thread.submit(context.run, call).result()


@contextlib.contextmanager
def _started(attempt: Attempt, database_thread: Executor | None) -> Iterator[Future[Document]]:
    """Start an async attempt, and provide the future of its report."""
    context = contextvars.Context()
    if database_thread:
        context.run(use_database_thread, database_thread)
    report = context.run(asyncio.run_coroutine_threadsafe, attempt.arun(), _loops.get().available())
    try:
        yield report
    finally:
        report.cancel()  # after Ctrl-C
