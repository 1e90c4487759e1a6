"""Running a task's queries in the same thread as its caller's, so that they share the test's transaction.

Django has one connection per thread. Its async ORM uses asgiref's `sync_to_async`, which chooses that thread.
"""

from __future__ import annotations

import contextlib
import functools
import queue
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any, ParamSpec, TypeVar

from .._context.helper_threads import awaiting_thread

P = ParamSpec("P")
T = TypeVar("T")

_executor: ContextVar[Executor | None] = ContextVar("mwqueue.database_thread", default=None)


def _asgiref() -> Any:
    return sys.modules.get("asgiref.sync")


class WaitingThread(Executor):
    """Runs calls in the thread that has created it, while that thread waits for an async task."""

    def __init__(self) -> None:
        self._work_thread = threading.current_thread()  # asgiref's executor has the same attribute.
        self._calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._is_open = True

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        with self._lock:
            if not self._is_open:  # The caller is an asyncio task that has outlived its attempt.
                future = _asgiref().SyncToAsync.single_thread_executor.submit(function, *args, **kwargs)
            elif threading.current_thread() is self._work_thread:
                raise RuntimeError("sync_to_async would wait for its own thread; replace asyncio.run by async_to_sync")
            else:
                self._calls.put(functools.partial(_complete, future, functools.partial(function, *args, **kwargs)))
        return future

    def serve_until(self, end: Future[Any]) -> None:
        """Run the submitted calls until a future is done."""
        end.add_done_callback(self._close)
        with _without_callers_loop():
            while call := self._calls.get():
                call()

    def _close(self, _: object) -> None:
        with self._lock:
            self._is_open = False
            self._calls.put(None)


def _complete(future: Future[T], function: Callable[[], T]) -> None:
    if future.set_running_or_notify_cancel():
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)


@contextlib.contextmanager
def _without_callers_loop() -> Iterator[None]:
    """Isolate asgiref's record of the loop that has last called this thread.

    `async_to_sync` runs its coroutine on that loop, which may be blocked in a submit.
    """
    record = vars(_asgiref().SyncToAsync.threadlocal) if _asgiref() else {}
    saved = record.copy()
    record.clear()
    try:
        yield
    finally:
        record.clear()
        record.update(saved)


def database_thread_of(loop_thread: threading.Thread) -> Executor | None:
    """Return the waiting thread that runs the queries of an async caller, if there is one."""
    if not _asgiref():
        return None
    executor: Executor | None = getattr(_asgiref().AsyncToSync.executors, "current", None) or _executor.get()
    # A thread that has called asyncio.run serves no calls.
    return None if getattr(executor, "_work_thread", None) is loop_thread else executor


def use_database_thread(executor: Executor | None) -> None:
    """Choose the thread of `sync_to_async` in the current context. None selects asgiref's default."""
    if not (asgiref := _asgiref()):
        return
    key = None
    if executor:
        key = asgiref.ThreadSensitiveContext()
        asgiref.SyncToAsync.context_to_thread_executor[key] = executor
    asgiref.SyncToAsync.thread_sensitive_context.set(key)
    _executor.set(executor)


def as_sync_caller(function: Callable[[], T]) -> T:
    """Call a plain task for an async caller, in a copy of its context. The task's queries use the current thread."""
    awaiting_thread.set(None)
    if _executor.get():
        use_database_thread(None)
    with _without_callers_loop():
        return function()
