"""The blocking calls that `async def` functions run in threads, with `asyncio.to_thread` or `sync_to_async`.

Cancelling the caller does not end such a call. It keeps its thread, which can be the only thread of an executor
that all jobs share, as with Django's async ORM.

If a call outlives its stopped job by a second, a new process takes the new jobs, and the old process ends when its
jobs have finished. A process in which an abandoned call still blocks other jobs after `--grace` is killed.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal

from .._context.job import Job, running_job

_PATIENCE = 1.0  # Most abandoned calls are short queries, which do not justify a new process.


@dataclass(eq=False)
class _Call:
    executor: concurrent.futures.Executor | None
    job: Job | None
    queued_at: float
    is_running: bool = False
    is_cancelled: bool = False
    abandoned_at: float | None = None  # when its job ended
    was_stopped: bool = False  # The worker has stopped its job.

    def abandoned_for(self, now: float) -> float:
        """Return how long the call has outlived both its caller and its job."""
        return now - self.abandoned_at if self.is_cancelled and self.abandoned_at is not None else 0.0


class ThreadCalls:
    """Tracks the unfinished calls of an event loop. All methods are safe to call from any thread."""

    def __init__(self) -> None:
        self._calls: set[_Call] = set()

    def track(self, loop: asyncio.AbstractEventLoop) -> None:
        """Wrap the loop's `run_in_executor`. The application chooses the loop's class, so a subclass cannot do it."""
        run_in_executor = loop.run_in_executor

        def tracked(executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
            if not _runs_in_threads(executor):
                return run_in_executor(executor, func, *args)
            call = _Call(executor, running_job.get(), time.monotonic())
            self._calls.add(call)
            try:
                future = run_in_executor(executor, self._run, call, func, args)
            except BaseException:
                self._calls.discard(call)
                raise
            future.add_done_callback(lambda _: self._end_wait(call))
            return future

        loop.run_in_executor = tracked  # type: ignore[method-assign,assignment]

    def _run(self, call: _Call, function: Callable[..., Any], args: tuple[Any, ...]) -> Any:
        call.is_running = True
        self._calls.add(call)  # The call can start while it is being cancelled.
        try:
            return function(*args)
        finally:
            self._calls.discard(call)

    def _end_wait(self, call: _Call) -> None:
        call.is_cancelled = True  # Otherwise the call has already been removed.
        if not call.is_running:
            self._calls.discard(call)

    def end_job(self, job: Job, was_stopped: bool) -> None:
        """Record that a job has ended, possibly before its calls."""
        for call in self._calls.copy():
            if call.job is job:
                call.abandoned_at, call.was_stopped = time.monotonic(), was_stopped

    def remedy(self, grace: float) -> Literal["replace", "kill"] | None:
        """Return what the process needs because of abandoned calls.

        It needs a replacement if such a call belongs to a stopped job, or if other calls wait for an executor that
        runs only such calls. In the second case, it must be killed after the grace period, because the waiting jobs
        may never finish.
        """
        calls, now = self._calls.copy(), time.monotonic()
        running = [call for call in calls if call.is_running]
        congested = {call.executor for call in calls if not call.is_running and now - call.queued_at >= _PATIENCE}
        blocked_for = 0.0
        for executor in congested:
            ages = [call.abandoned_for(now) for call in running if call.executor is executor]
            blocked_for = max(blocked_for, min(ages, default=0.0))
        if blocked_for >= max(grace, _PATIENCE):
            return "kill"
        has_outlived_stop = any(call.was_stopped and call.abandoned_for(now) >= _PATIENCE for call in running)
        return "replace" if has_outlived_stop or blocked_for >= _PATIENCE else None


def _runs_in_threads(executor: object) -> bool:
    """Other executors pickle the function, so it cannot be wrapped."""
    if isinstance(executor, getattr(concurrent.futures, "InterpreterPoolExecutor", ())):
        return False
    return executor is None or isinstance(executor, concurrent.futures.ThreadPoolExecutor)
