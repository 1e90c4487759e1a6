"""The threads in which the asyncio forms of the package's methods make their blocking calls."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextvars import ContextVar
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

awaiting_thread: ContextVar[threading.Thread | None] = ContextVar("mwqueue.awaiting_thread", default=None)
"""In a helper thread, the thread whose event loop awaits the call."""


async def to_thread(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `asyncio.to_thread`, but set `awaiting_thread` for the call."""
    caller = threading.current_thread()

    def call() -> T:
        awaiting_thread.set(caller)
        return function(*args, **kwargs)

    return await asyncio.to_thread(call)
