"""The asyncio tasks that an attempt starts. A worker's event loop outlives the attempt, so they must be ended.

When a function ends, the worker cancels the tasks that have used the journal or that an unfinished step has started,
and waits up to 30 seconds for them. Tasks that a finished step has started continue. Any other task is cancelled only
if the function has `durable=True`, and the worker then replaces the process.

In the process pool, the loop stops between jobs. A failed function without `durable=True` therefore gives its other
tasks five seconds to finish, or half of the time until its timeout if that is less.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Set
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any, ParamSpec, TypeVar

from .journal import Journal, Key, running_step

P = ParamSpec("P")
T = TypeVar("T")

_PATIENCE = 30.0  # how long cancelled tasks and their threads may delay the attempt's report
_BACKGROUND_PATIENCE = 5.0  # how long the tasks that are not cancelled may delay it


class AttemptTasks:
    """Tracks the unfinished tasks that have inherited an attempt's context."""

    def __init__(self) -> None:
        self._steps: dict[asyncio.Task[Any], Key | None] = {}  # the step that has started each task
        self._callers: set[asyncio.Task[Any]] = set()  # the tasks that have used the journal
        self._threads: dict[Future[Any], Key] = {}  # the steps' calls of asyncio.to_thread
        self._main: asyncio.Task[Any] | None = None
        self.needs_new_process = False
        """Whether a task was ended that later jobs may depend on, or a task has outlasted its cancellation."""

    def start(self) -> None:
        """Track the tasks that the calling task starts."""
        loop = asyncio.get_running_loop()
        if not isinstance(factory := loop.get_task_factory(), _Factory):
            loop.set_task_factory(_Factory(factory))
        self._main = asyncio.current_task()
        _tracker.set(self)

    def add(self, task: asyncio.Task[Any], step: Key | None) -> None:
        self._steps[task] = step
        task.add_done_callback(self._remove)

    def _remove(self, task: asyncio.Task[Any]) -> None:
        del self._steps[task]
        self._callers.discard(task)

    def add_thread(self, future: Future[Any], step: Key) -> None:
        self._threads[future] = step
        future.add_done_callback(self._threads.pop)

    async def end(self, journal: Journal, *, all_tasks: bool) -> None:
        """Cancel the tasks that use the journal or belong to a running step, and wait for them.

        With `all_tasks`, also cancel the function's other tasks. The tasks that a finished step has left behind
        continue, because they belong to something that the step has opened, such as a connection pool.
        """
        deadline = time.monotonic() + _PATIENCE
        while self._steps:  # A cleanup can start further tasks.
            own = {task for task, step in self._steps.items() if self._is_own(journal, task, step)}
            others = {task for task, step in self._steps.items() if all_tasks and not step} - own
            if not (tasks := {task for task in own | others if not task.done()}):
                break
            self.needs_new_process |= bool(tasks & others)
            for task in tasks:
                task.cancel()
            if not await self._wait(tasks, deadline):
                return
        # A thread cannot be cancelled, so its effect must precede the report.
        threads = [future for future, step in self._threads.copy().items() if journal.is_unfinished(step)]
        if threads and not journal.is_stopping:
            await self._wait(set(map(asyncio.wrap_future, threads)), deadline)

    async def let_others_finish(self, time_left: float) -> bool:
        """Wait briefly for the function's other tasks, and report whether they have finished.

        The wait takes at most half of the job's remaining time, so that a timeout does not replace its outcome.
        """
        deadline = time.monotonic() + min(_BACKGROUND_PATIENCE, time_left / 2)
        while others := {task for task, step in self._steps.items() if not step and not task.done()}:
            if (left := deadline - time.monotonic()) <= 0:
                return False
            await asyncio.wait(others, timeout=left)
        return True

    def _is_own(self, journal: Journal, task: asyncio.Task[Any], step: Key | None) -> bool:
        return journal.is_unfinished(step) if step else task in self._callers

    async def _wait(self, futures: Set[asyncio.Future[Any]], deadline: float) -> bool:
        _, pending = await asyncio.wait(futures, timeout=deadline - time.monotonic())
        self.needs_new_process |= bool(pending)
        return not pending


_tracker: ContextVar[AttemptTasks | None] = ContextVar("mwqueue.tasks", default=None)


def note_journal_call() -> None:
    """Record that the calling task uses the journal."""
    tracker, task = _tracker.get(), asyncio.current_task()
    if tracker and task and task in tracker._steps:
        tracker._callers.add(task)


def has_other_tasks() -> bool:
    """Report whether the calling task may have concurrent tasks in its attempt."""
    tracker = _tracker.get()
    return not tracker or bool(tracker._steps) or tracker._main is not asyncio.current_task()


class TrackingExecutor(ThreadPoolExecutor):
    """The event loop's default executor, which runs the calls of `asyncio.to_thread`."""

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future = super().submit(function, *args, **kwargs)
        if (tracker := _tracker.get()) and (step := running_step.get()):
            tracker.add_thread(future, step)
        return future


class _Factory:
    """A task factory that wraps the application's factory."""

    def __init__(self, inner: Any) -> None:
        self._inner = inner

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, /, **options: Any) -> asyncio.Task[Any]:
        task: asyncio.Task[Any]
        task = self._inner(loop, coroutine, **options) if self._inner else asyncio.Task(coroutine, loop=loop, **options)
        if (context := options.get("context")) is None:
            tracker, step = _tracker.get(), running_step.get()
        else:
            tracker, step = context.get(_tracker), context.get(running_step)
        if tracker:
            tracker.add(task, step)
        return task
