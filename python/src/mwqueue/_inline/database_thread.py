"""Running a task's queries on the same connection as its caller's, so that they share the test's transaction.

Django has one connection per thread. Its async ORM uses asgiref's `sync_to_async`, which chooses that thread.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import operator
import queue
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor, wait
from contextvars import ContextVar, copy_context
from typing import Any, ParamSpec, TypeVar

from .._context.helper_threads import awaiting_thread

P = ParamSpec("P")
T = TypeVar("T")

_PATIENCE = 10.0  # how long a plain task waits for a database thread that is busy

_executor: ContextVar[Executor | None] = ContextVar("mwqueue.database_thread", default=None)
_read_internals = operator.attrgetter(
    "AsyncToSync.executors",
    "SyncToAsync.context_to_thread_executor",
    "SyncToAsync.single_thread_executor",
    "SyncToAsync.thread_sensitive_context",
    "SyncToAsync.threadlocal",
    "ThreadSensitiveContext",
)


def _asgiref() -> Any:
    """Return `asgiref.sync` if it is loaded and has the undocumented attributes that this module uses.

    Otherwise return None, which leaves the choice of the thread to asgiref.
    """
    module = sys.modules.get("asgiref.sync")
    try:
        _read_internals(module)
    except AttributeError:
        return None
    return module


class WaitingThread(Executor):
    """Runs calls in the thread that has created it, while that thread waits for a task."""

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
        try:
            with _without_callers_loop():
                while call := self._calls.get():
                    call()
        finally:
            self._close(end)  # after Ctrl-C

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
    if getattr(executor, "_broken", False):  # The caller has outlived its async_to_sync.
        return None
    # A thread that has called asyncio.run serves no calls.
    return None if getattr(executor, "_work_thread", loop_thread) is loop_thread else executor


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


def as_sync_caller(function: Callable[[], T], database_thread: Executor | None = None) -> T:
    """Call a plain task for an async caller, in a copy of its context. Its async queries use `database_thread`."""
    awaiting_thread.set(None)
    if database_thread or _executor.get():
        use_database_thread(database_thread)
    with _without_callers_loop(), _without_callers_executor():
        return function()


@contextlib.contextmanager
def _without_callers_executor() -> Iterator[None]:
    """Hide the executor of the caller's `async_to_sync`, whose thread is waiting for this task."""
    executors = _asgiref().AsyncToSync.executors if _asgiref() else None
    if executors is None or not (current := getattr(executors, "current", None)):
        yield
        return
    executors.current = None
    try:
        yield
    finally:
        executors.current = current  # In asgiref 3.8, the copies of a context share this value.


def start_with_connections(database_thread: Executor, function: Callable[[], T]) -> Future[T] | None:
    """Start a plain task on a database thread's connections. Return None if that thread stays busy.

    The thread's current call may itself be waiting for the task, or for the event loop that the submit blocks.
    """
    result = database_thread.submit(copy_context().run, _lend_connections, function)
    wait([result], _PATIENCE)
    if not result.cancel():
        return result
    logging.getLogger("mwqueue").warning(
        "an inline task runs outside the test's transaction, because a call of sync_to_async is still using the "
        "connection; await that call before the submit"
    )
    return None


def _lend_connections(function: Callable[[], T]) -> T:
    """Call a plain task in a new thread that borrows this thread's connections, and serve its async queries.

    The task cannot run in this thread: under `asyncio.run`, its `sync_to_async` would wait for its own thread.
    """
    handler = getattr(sys.modules.get("django.db"), "connections", None)
    # Until Django has read the settings, it has no connections, and listing them can fail.
    connections = handler.all(initialized_only=True) if handler and "settings" in vars(handler) else []
    this_thread = WaitingThread()

    def call() -> T:
        for connection in connections:
            sys.modules["django.db"].connections[connection.alias] = connection
        return as_sync_caller(function, this_thread)

    with contextlib.ExitStack() as stack:
        for connection in connections:
            connection.inc_thread_sharing()  # Django's LiveServerTestCase shares connections in the same way.
            stack.callback(connection.dec_thread_sharing)
        result = stack.enter_context(ThreadPoolExecutor(1)).submit(copy_context().run, call)
        this_thread.serve_until(result)
        return result.result()
