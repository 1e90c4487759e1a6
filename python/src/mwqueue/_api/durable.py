"""Durable functions: steps, sleep, messages and races. See docs/guides/durable-functions.md."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, NamedTuple, NoReturn, ParamSpec, TypeVar, cast, overload

from .._base.errors import ReceiveTimeout
from .._base.http import Document
from .._base.options import Wait, to_seconds
from .._context.job import current_job, handlers
from .._context.journal import check_name
from .._replay.declared import calls, children
from .._replay.declared.drivers import arun, run
from .._replay.declared.journal import DeclaredJournal, recording_effects
from .._replay.declared.retries import policy_of
from .._replay.journal_values import call_async, call_plain, decode_message, decode_step, encode_step, result_hint
from .._replay.step_arguments import identify_step
from .._values.codec import encode
from .aio import in_thread
from .client import default_client, task_ref
from .handle import Handle

P = ParamSpec("P")
T = TypeVar("T")
Source = str | Handle[Any]

_MAX_SOURCES = 999


def step(name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Return the stored result of a step, or call the function and store its result.

    The result is always decoded from its stored form. Declare its classes in the function's return
    annotation. The step's final exception is stored and decoded too; see `retrying`. The task needs `durable=True`.
    """
    hint, journal = _checked_hint(function), _declared_journal("step")
    call = functools.partial(function, *args, **kwargs)
    identity = identify_step(journal, args, kwargs)

    def action() -> str:
        return encode_step(journal, name, call_plain(name, call), hint)

    entry = run(journal, calls.step, name, action, policy_of(function), identity)
    return cast(T, decode_step(journal.unwrap(entry), hint))


async def astep(name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `step`, for an `async def` function. Steps can run concurrently."""
    hint, journal = _checked_hint(function), _declared_journal("astep")
    call = functools.partial(function, *args, **kwargs)
    identity = identify_step(journal, args, kwargs)

    async def action() -> str:
        return encode_step(journal, name, await call_async(call), hint)

    entry = await arun(journal, calls.step, name, action, policy_of(function), identity)
    return cast(T, decode_step(journal.unwrap(entry), hint))


def sleep(name: str, duration: Wait) -> None:
    """Suspend the task for a duration, such as "30d", or until a `datetime`. The wake time is stored once.

    This function raises `Suspended`. The task then restarts from the top, and the same call returns.
    The task needs `durable=True`.
    """
    _wait("sleep", name, {"seconds": to_seconds(duration)}, dict)


async def asleep(name: str, duration: Wait) -> None:
    """Like `sleep`, for asyncio."""
    await _await("sleep", name, {"seconds": to_seconds(duration)}, dict)


@overload
def receive(topic: str, timeout: Wait | None = None) -> Any: ...
@overload
def receive(topic: str, timeout: Wait | None = None, *, returns: type[T]) -> T: ...
def receive(topic: str, timeout: Wait | None = None, *, returns: Any = Any) -> Any:
    """Consume the topic's oldest message. If there is none, suspend the task as `sleep` does.

    Raises `ReceiveTimeout` if no message is sent in time. `returns` is the message's type.
    The task needs `durable=True`.
    """
    return _wait("receive", topic, _timeout_fields(timeout), lambda entry: _message(entry, returns))


@overload
async def areceive(topic: str, timeout: Wait | None = None) -> Any: ...
@overload
async def areceive(topic: str, timeout: Wait | None = None, *, returns: type[T]) -> T: ...
async def areceive(topic: str, timeout: Wait | None = None, *, returns: Any = Any) -> Any:
    """Like `receive`, for asyncio."""
    return await _await("receive", topic, _timeout_fields(timeout), lambda entry: _message(entry, returns))


class Selected(NamedTuple):
    """The winner of a `select`."""

    source: Source | None
    """The topic, the handle, or None after the timeout."""
    message: Any = None
    """The topic's message."""


def select(name: str, /, *sources: Source, timeout: Wait | None = None, returns: Any = Any) -> Selected:
    """Wait for the first of several events: a message on a topic, the end of a task, or a timeout.

    Each source is a topic or a handle. Only the winning message is consumed, and `returns` is its type.
    The winner is stored under `name`. The task needs `durable=True`.
    """
    _declared_journal("select")
    cases = [_case_of(source._pinned() if isinstance(source, Handle) else source) for source in sources]
    return _wait("select", name, _select_fields(cases, timeout), lambda won: _selected(won, sources, cases, returns))


async def aselect(name: str, /, *sources: Source, timeout: Wait | None = None, returns: Any = Any) -> Selected:
    """Like `select`, for asyncio."""
    _declared_journal("aselect")
    cases = [_case_of(await source._apinned() if isinstance(source, Handle) else source) for source in sources]
    fields = _select_fields(cases, timeout)
    return await _await("select", name, fields, lambda won: _selected(won, sources, cases, returns))


def continue_as_new(*args: Any, **kwargs: Any) -> NoReturn:
    """Restart the running function with these arguments and an empty journal. The task needs `durable=True`.

    The task keeps its ID, its keys and its unread messages. This function raises `Suspended`.
    A later step, wait, submit or send, such as a cleanup in a `finally` block, fails the task.
    """
    run(_declared_journal("continue_as_new"), calls.continue_with, _next_payload(args, kwargs))


async def acontinue_as_new(*args: Any, **kwargs: Any) -> NoReturn:
    """Like `continue_as_new`, for asyncio."""
    await arun(_declared_journal("acontinue_as_new"), calls.continue_with, _next_payload(args, kwargs))


def publish_state(value: object) -> None:
    """Store a JSON value of up to 64 KiB as the function's state. The task needs `durable=True`.

    `Handle.published_state` returns the latest value. A replay does not publish earlier states again.
    """
    _declared_journal("publish_state").publish(encode(value))


apublish_state = in_thread(publish_state, is_recorded=True)


def send(task: Handle[Any] | str | int, topic: str, value: object = None, *, key: str | None = None) -> None:
    """Send a message to a task, given its handle, its ID or "key=K" with its idempotency key. See `Handle.send`."""
    if isinstance(task, Handle):
        task.send(topic, value, key=key)
        return
    backend, recipient = default_client()._backend, str(task)

    def deliver(message_key: str | None) -> None:
        is_outbox_key = recipient.startswith("mw-outbox-")  # With an outbox, Django's IDs are keys.
        ref = task_ref(f"key={recipient}" if is_outbox_key else recipient)
        Handle(backend, ref, lambda *_: None).send(topic, value, key=message_key)

    if journal := recording_effects():
        # The entry covers the lookup too, because the task may be gone in a replay.
        journal.unwrap(run(journal, children.send, recipient, topic, value, key, deliver))
    else:
        deliver(key)


asend = in_thread(send, is_recorded=True)


def _declared_journal(call: str) -> DeclaredJournal:
    if not isinstance(journal := current_job()._journal, DeclaredJournal):
        raise journal.refuse_undeclared(call)
    return journal


def _checked_hint(function: object) -> Any:
    if not callable(function):
        raise TypeError('pass the function itself and then its arguments, as in step("charge", charge, order)')
    return result_hint(function)


def _wait(kind: str, name: str, fields: Document, decode: Callable[[Document], T]) -> T:
    return run(_declared_journal(kind), calls.receive, kind, name, fields, decode)


async def _await(kind: str, name: str, fields: Document, decode: Callable[[Document], T]) -> T:
    return await arun(_declared_journal(kind), calls.receive, kind, name, fields, decode)


def _message(entry: Document, hint: Any) -> Any:
    if entry.get("timed_out"):
        raise ReceiveTimeout(f"no message on topic {entry['name']!r} was sent in time")
    return decode_message(entry, hint)


def _timeout_fields(timeout: Wait | None) -> Document:
    return {} if timeout is None else {"seconds": to_seconds(timeout)}


def _select_fields(cases: Sequence[Document], timeout: Wait | None) -> Document:
    if not 0 < len(cases) <= _MAX_SOURCES:
        raise ValueError(f'select needs a name and 1 to {_MAX_SOURCES} sources, as in select("reply", "yes", "no")')
    return {"cases": [*cases, *filter(None, [_timeout_fields(timeout)])]}


def _case_of(source: Source) -> Document:
    if isinstance(source, Handle):
        return {"task": source.id}
    check_name(source)
    return {"topic": source}


def _selected(entry: Document, sources: Sequence[Source], cases: Sequence[Document], hint: Any) -> Selected:
    """Match the winner by its topic or task, because the code may have changed the order of the sources."""
    case = children.winner_in(entry)
    if "seconds" in case:
        return Selected(None)
    for source, own_case in zip(sources, cases, strict=True):
        if own_case == case:
            is_topic = isinstance(source, str)
            return Selected(source, decode_message({**entry, "name": source}, hint) if is_topic else None)
    winner = case.get("topic") or case["task"]
    problem = f"{winner!r} has won select({entry['name']!r}), but the current code lacks that source"
    raise current_job()._journal.refuse(problem)


def _next_payload(args: Sequence[Any], kwargs: dict[str, Any]) -> str:
    job = current_job()
    return encode(handlers[job.handler].next_payload(job, args, kwargs))
