"""Durable functions: steps, sleep and messages. See docs/guides/durable-functions.md."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import math
import re
import time
from collections.abc import Awaitable, Callable, Iterator
from datetime import datetime, timedelta
from typing import Any, ParamSpec, TypeVar, cast, overload
from urllib.parse import quote

from ._aio import in_thread
from ._client import default_client
from ._errors import ReceiveTimeout, seconds
from ._handle import Handle
from ._http import Document
from ._job import current_job
from ._journal import Journal, Key, block_on
from ._journal_values import decode_error, decode_message, decode_step, encode_error, encode_step, result_hint
from ._output import Output
from ._warnings import warn

P = ParamSpec("P")
T = TypeVar("T")
Wait = float | str | timedelta | datetime

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
_PART = r"(\d+(?:\.\d+)?)(ms|[smhdw])"


def step(name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Return the stored result of a step, or call the function and store its result.

    The result is always decoded from its stored form. Declare its classes in the function's return
    annotation. If the task catches the step's exception and continues, a replay raises it again.
    If the exception fails the attempt, the step runs again in the next attempt.
    """
    hint = _checked_hint(function)
    journal, key = _begin("step", name)
    if key in journal.entries:
        reply = block_on(journal.record(key, {}))
    else:
        with _running(journal, key):
            if inspect.iscoroutine(value := function(*args, **kwargs)):
                value.close()
                raise TypeError(f"the step {name!r} returned a coroutine; use await mwqueue.astep(...)")
            reply = block_on(journal.record(key, {"value": encode_step(journal, name, value, hint)}))
    return cast(T, decode_step(_accept(journal, reply), hint))


async def astep(name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `step`, for an `async def` function. Steps can run concurrently."""
    hint = _checked_hint(function)
    journal, key = await _abegin("step", name)
    if key in journal.entries:
        reply = await asyncio.wrap_future(journal.record(key, {}))
    else:
        with _running(journal, key):
            value: Any = function(*args, **kwargs)
            value = await value if inspect.isawaitable(value) else value
            encoded = encode_step(journal, name, value, hint)
            reply = await asyncio.wrap_future(journal.record(key, {"value": encoded}))
    return cast(T, decode_step(_accept(journal, reply), hint))


def sleep(name: str, duration: Wait) -> None:
    """Suspend the task for a duration, such as "30d", or until a `datetime`. The wake time is stored once.

    This function raises `Suspended`. The task then restarts from the top, and the same call returns.
    """
    _wait("sleep", name, {"seconds": _to_seconds(duration)})


async def asleep(name: str, duration: Wait) -> None:
    """Like `sleep`, for asyncio."""
    await _await("sleep", name, {"seconds": _to_seconds(duration)})


@overload
def receive(topic: str, timeout: Wait | None = None) -> Any: ...
@overload
def receive(topic: str, timeout: Wait | None = None, *, returns: type[T]) -> T: ...
def receive(topic: str, timeout: Wait | None = None, *, returns: Any = Any) -> Any:
    """Consume the topic's oldest message. If there is none, suspend the task as `sleep` does.

    Raises `ReceiveTimeout` if no message is sent in time. `returns` is the message's type.
    """
    return _message(_wait("receive", topic, _timeout_fields(timeout)), returns)


@overload
async def areceive(topic: str, timeout: Wait | None = None) -> Any: ...
@overload
async def areceive(topic: str, timeout: Wait | None = None, *, returns: type[T]) -> T: ...
async def areceive(topic: str, timeout: Wait | None = None, *, returns: Any = Any) -> Any:
    """Like `receive`, for asyncio."""
    return _message(await _await("receive", topic, _timeout_fields(timeout)), returns)


def send(task: Handle[Any] | str | int, topic: str, value: object = None, *, key: str | None = None) -> None:
    """Send a message to a task, given its handle, its ID or "key=K" with its idempotency key. See `Handle.send`."""
    if isinstance(task, str) and task.startswith(("key=", "mw-outbox-")):  # With an outbox, Django's IDs are keys.
        task = str(default_client().request("GET", "/v1/keys?key=" + quote(task.removeprefix("key="), safe=""))["id"])
    (task if isinstance(task, Handle) else default_client().attach(task)).send(topic, value, key=key)


asend = in_thread(send)


def _checked_hint(function: object) -> Any:
    if not callable(function):
        raise TypeError('pass the function itself and then its arguments, as in step("charge", charge, order)')
    return result_hint(function)


def _begin(kind: str, name: str) -> tuple[Journal, Key]:
    journal = current_job()._journal
    key = journal.next_key(kind, name)
    if loading := journal.load():
        journal.index(block_on(loading))
    for storing in journal.store_failures():
        journal.accept(block_on(storing))
    _check(journal)
    return journal, key


async def _abegin(kind: str, name: str) -> tuple[Journal, Key]:
    journal = current_job()._journal
    key = journal.next_key(kind, name)  # before any await, so that concurrent calls are numbered as they start
    if loading := journal.load():
        journal.index(await asyncio.wrap_future(loading))
    for storing in journal.store_failures():
        journal.accept(await asyncio.wrap_future(storing))
    await _acheck(journal)
    return journal, key


def _check(journal: Journal) -> None:
    """End a suspended attempt. Concurrent steps finish first, unless they may need this thread's event loop."""
    if asyncio._get_running_loop() is None:
        for running in journal.steps_to_finish():
            block_on(running)
    journal.raise_if_ended()


async def _acheck(journal: Journal) -> None:
    for running in journal.steps_to_finish():
        await asyncio.wrap_future(running)
    journal.raise_if_ended()


@contextlib.contextmanager
def _running(journal: Journal, key: Key) -> Iterator[None]:
    if key in journal.errors:
        journal.note_failure(key, replayed := decode_error(journal.errors[key]), journal.errors[key])
        raise replayed
    with journal.running(key):
        try:
            yield
        except (Exception, asyncio.CancelledError) as error:
            # A task that continues after a cancelled step has used asyncio.timeout or asyncio.wait_for.
            seen = error if isinstance(error, Exception) else TimeoutError()
            journal.note_failure(key, error, encode_error(seen, Output(current_job().secrets.values()).sanitize))
            raise


def _accept(journal: Journal, reply: Document) -> Document:
    entry = journal.accept(reply)
    if entry.get("masked"):
        warn("the value of a secret was replaced with *** in a step's result; read secrets outside of steps")
    return entry


def _wait(kind: str, name: str, fields: Document) -> Document:
    journal, key = _begin(kind, name)
    entry = journal.accept(block_on(journal.record(key, fields)))
    _check(journal)
    return entry


async def _await(kind: str, name: str, fields: Document) -> Document:
    journal, key = await _abegin(kind, name)
    entry = journal.accept(await asyncio.wrap_future(journal.record(key, fields)))
    await _acheck(journal)
    return entry


def _message(entry: Document, hint: Any) -> Any:
    if entry.get("timed_out"):
        raise ReceiveTimeout(f"no message on topic {entry['name']!r} was sent in time")
    return decode_message(entry, hint)


def _timeout_fields(timeout: Wait | None) -> Document:
    return {} if timeout is None else {"seconds": _to_seconds(timeout)}


def _to_seconds(wait: Wait) -> float:
    if isinstance(wait, datetime):
        return seconds(wait.timestamp() - time.time())
    if isinstance(wait, str) and re.fullmatch(f"(?:{_PART})+", wait):
        return seconds(sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, wait)))
    if isinstance(wait, timedelta) or (isinstance(wait, int | float) and math.isfinite(wait)):
        return seconds(wait)
    raise ValueError(f'invalid duration {wait!r}: use seconds, a timedelta, a datetime, or a text such as "1h30m"')
