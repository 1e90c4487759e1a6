"""Adapters from blocking calls to asyncio."""

from __future__ import annotations

import asyncio
import contextvars
import queue
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from concurrent.futures import Future
from typing import Any, ParamSpec, TypeVar

from .._context.helper_threads import to_thread
from .._replay.declared.journal import recording

P = ParamSpec("P")
T = TypeVar("T")


def in_thread(method: Callable[P, T], is_recorded: bool = False) -> Callable[P, Coroutine[Any, Any, T]]:
    """Return the asyncio form of a method that makes a short request.

    A declared function calls a method that `is_recorded` in its own thread, so that the calls keep their order.
    """

    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if is_recorded and recording():
            return method(*args, **kwargs)
        return await to_thread(method, *args, **kwargs)

    call.__doc__ = f"Like `{method.__name__}`, for asyncio."
    return call


async def iterate(items: Generator[T, None, None]) -> AsyncGenerator[T, None]:
    """Iterate in a dedicated thread, because long streams would exhaust the loop's default executor."""
    requests: queue.SimpleQueue[Future[tuple[T] | None] | None] = queue.SimpleQueue()

    def serve() -> None:
        while request := requests.get():
            if request.set_running_or_notify_cancel():
                try:
                    request.set_result((next(items),))
                except StopIteration:
                    request.set_result(None)
                except Exception as error:
                    request.set_exception(error)
        items.close()

    threading.Thread(target=contextvars.copy_context().run, args=(serve,), name="mwqueue-stream", daemon=True).start()
    try:
        while True:
            request: Future[tuple[T] | None] = Future()
            requests.put(request)
            if (item := await asyncio.wrap_future(request)) is None:
                return
            yield item[0]
    finally:
        requests.put(None)
