"""The option `soft_timeout`, which raises `SoftTimeout` once inside a running function."""

from __future__ import annotations

import asyncio
import ctypes
import signal
import threading
import time
import types
from collections.abc import Callable, Coroutine, Generator
from typing import Any, TypeVar

from .._base.durations import is_duration_text, seconds
from .._base.errors import SoftTimeout
from .._base.options import Duration, format_duration
from .._context.job import Job, running_job

T = TypeVar("T")

_SIGNAL = signal.SIGVTALRM if hasattr(signal, "pthread_kill") else None  # Applications use SIGALRM and SIGUSR2.
_SIGNAL_INTERVAL = 0.25

_overdue: set[Job] = set()  # the jobs of the main thread that have yet to get their exception


def parse(soft_timeout: Duration | None, is_durable: bool) -> float | None:
    """Validate the option, and return its seconds."""
    if soft_timeout is None:
        return None
    if is_durable:
        raise ValueError(
            "a durable function cannot have a soft_timeout, because a replay would not be interrupted at the same "
            "place; move the slow work into a child task with soft_timeout"
        )
    text = format_duration(soft_timeout, "soft_timeout")
    if not is_duration_text(text) or seconds(text) == 0:
        raise ValueError(f'soft_timeout must be a positive duration such as "10m", not {soft_timeout!r}')
    return seconds(text)


def check_order(limit: float | None, timeout: str | None) -> None:
    """Raise `ValueError` if a request's timeout would stop the function first. A timeout of 0 sets no limit."""
    if limit and timeout and is_duration_text(timeout) and 0 < seconds(timeout) <= limit:
        raise ValueError(f"soft_timeout is {limit:g}s, but must be shorter than the timeout of {seconds(timeout):g}s")


def raise_in_thread(thread_id: int, kind: type[BaseException] | None) -> None:
    """Raise an exception when the thread next runs Python code. None withdraws a pending exception."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread_id), ctypes.py_object(kind) if kind else None)


def call(function: Callable[[], T], job: Job, limit: float) -> T:
    """Call a plain function. Only the main thread receives signals, which can also interrupt a blocking call."""
    thread_id = threading.get_ident()
    number = _SIGNAL if threading.current_thread() is threading.main_thread() else None
    guard, running = threading.Lock(), threading.Lock()  # Unlike an Event, a lock survives an exception at any point.
    has_ended = is_raised = False

    def interrupt() -> None:
        nonlocal is_raised
        running.acquire(timeout=min(limit, threading.TIMEOUT_MAX))
        with guard:
            if has_ended or job._journal.is_stopping:
                return
            if number is None:
                is_raised = True
                raise_in_thread(thread_id, SoftTimeout)
                return
            _overdue.add(job)
        while job in _overdue:  # A signal has no effect if it arrives just before a system call starts.
            signal.pthread_kill(thread_id, number)
            time.sleep(_SIGNAL_INTERVAL)

    if number is not None:
        signal.signal(number, _on_signal)  # The handler stays, because a late signal would end the process.
    running.acquire()
    try:
        threading.Thread(target=interrupt, name="mwqueue-soft-timeout", daemon=True).start()
        return function()
    finally:
        with guard:
            has_ended = True
            _overdue.discard(job)
            if is_raised:
                raise_in_thread(thread_id, None)
        running.release()


def _on_signal(*_: object) -> None:
    # In the inline mode, the thread may be running a child of the overdue job.
    if (job := running_job.get()) and job in _overdue:
        _overdue.remove(job)
        raise SoftTimeout


class _AwaitTimeout(SoftTimeout, asyncio.CancelledError):
    """The exception in an `async def` function. The awaited libraries clean up as after a cancellation."""


async def acall(coroutine: Coroutine[Any, Any, T], job: Job, limit: float) -> T:
    """Await a function's coroutine. The soft timeout cancels whatever the function awaits."""
    task = asyncio.current_task()
    assert task
    is_due = False

    def interrupt() -> None:
        nonlocal is_due
        is_due = not job._journal.is_stopping and task.cancel()

    @types.coroutine
    def drive() -> Generator[Any, None, T]:
        nonlocal is_due
        error: BaseException | None = None
        while True:
            try:
                awaited = coroutine.throw(error) if error else coroutine.send(None)
            except StopIteration as stop:
                result: T = stop.value
                return result
            try:
                error = None
                yield awaited
            except BaseException as raised:
                error = raised
            if is_due:
                is_due = False
                task.uncancel()
                if not job._journal.is_stopping:
                    error = _AwaitTimeout()

    timer = asyncio.get_running_loop().call_later(limit, interrupt)
    try:
        return await drive()
    except _AwaitTimeout as error:
        raise SoftTimeout().with_traceback(error.__traceback__) from None
    finally:
        timer.cancel()
