"""The threads and asyncio tasks that make a function's calls."""

from __future__ import annotations

import asyncio
import sys
import threading
from typing import Any, NamedTuple

Runner = threading.Thread | asyncio.Task[Any]

_BLOCKING_MODULES = ("threading", "queue", "concurrent.futures.thread", "selectors")
_WAITING_MODULES = ("asyncio.locks", "asyncio.queues", "asyncio.taskgroups")


class Caller(NamedTuple):
    runner: Runner
    is_background: bool
    """Whether the function itself runs in another thread or task."""

    @property
    def is_task(self) -> bool:
        return isinstance(self.runner, asyncio.Task)


def current_runner() -> Runner:
    return (asyncio._get_running_loop() and asyncio.current_task()) or threading.current_thread()


def is_working(runner: Runner) -> bool:
    """Report whether a thread or a task is working, instead of waiting for another thread or task."""
    if isinstance(runner, threading.Thread):
        frame = sys._current_frames().get(runner.ident or 0) if runner.is_alive() else None
        return frame is not None and frame.f_globals.get("__name__") not in _BLOCKING_MODULES
    if runner.done():
        return False
    waiter = getattr(runner, "_fut_waiter", None)
    if waiter is None or waiter.done():
        return True
    if isinstance(waiter, asyncio.Task) or type(waiter).__name__ == "_GatheringFuture":
        return False
    coroutine: Any = runner.get_coro()
    while hasattr(inner := getattr(coroutine, "cr_await", None), "cr_frame"):
        coroutine = inner
    frame = getattr(coroutine, "cr_frame", None)
    module = frame.f_globals.get("__name__") if frame else None
    return module not in _WAITING_MODULES and not (module == "asyncio.tasks" and coroutine.__name__ != "sleep")
