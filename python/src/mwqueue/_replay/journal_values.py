"""The encoding of step results and messages."""

from __future__ import annotations

import functools
import inspect
import json
from collections.abc import Callable
from typing import Any

from .._base.errors import ResultError
from .._base.http import Document
from .._context.journal import Journal
from .._values.classes import annotations_of, declared_by
from .._values.codec import decode, encode, wire_bytes
from .._values.envelope import is_tagged
from .._values.released import decode_stored
from .._values.results import encode_result, restore_tagged
from .._values.tags import UndeclaredClass

_MAX_VALUE = 16 << 20


def result_hint(function: Callable[..., Any]) -> Any:
    """Return the annotation of a callable's result."""
    while isinstance(function := inspect.unwrap(function), functools.partial):
        function = function.func
    return function if isinstance(function, type) else annotations_of(function).get("return", Any)


def call_plain(name: str, function: Callable[[], Any]) -> Any:
    """Call the function of a step that is not awaited."""
    if inspect.iscoroutine(value := function()):
        value.close()
        raise TypeError(f"the step {name!r} returned a coroutine; use await mwqueue.astep(...)")
    return value


async def call_async(function: Callable[[], Any]) -> Any:
    """Call the function of an awaited step."""
    value = function()
    return await value if inspect.isawaitable(value) else value


def encode_step(journal: Journal, name: str, value: object, hint: Any) -> str:
    """Encode a step's result. A failure is permanent, because each retry would repeat the step's effect."""
    try:
        return _within_limit(encode_result(value, hint, (), declared_by([hint])))
    except Exception as error:
        raise journal.refuse(f"cannot store the result of step {name!r}: {error}") from None


def decode_step(entry: Document, hint: Any) -> Any:
    """Return a step's stored result."""
    try:
        value = json.loads(wire_bytes(entry.get("value")) or "null")
        if not is_tagged(value):
            return decode_stored(value, hint)
        return restore_tagged(value, declared_by([hint]), hint)
    except Exception as error:  # The application's codecs can raise anything.
        cause = str(error)
        if isinstance(error, UndeclaredClass):
            cause = cause.replace("the task's annotations", "the return annotation of the step's function")
        raise ResultError(f"cannot decode the stored result of step {entry['name']!r}: {cause}") from error


def encode_message(value: object) -> str:
    """Encode a message as plain JSON, which a task in any language can receive."""
    return _within_limit(encode(value))


def decode_message(entry: Document, hint: Any) -> Any:
    """Return a message. `mw send` does not require quotes around a text."""
    text = wire_bytes(entry.get("value")).decode(errors="surrogateescape")
    try:
        value = json.loads(text or "null")
    except ValueError:
        value = text
    try:
        value = text if hint is str and not isinstance(value, str | None) else decode(value, hint)
        _check_class(value, hint)
    except Exception as error:
        raise ResultError(f"cannot decode the message on topic {entry['name']!r}: {error}") from error
    return value


def _check_class(value: object, hint: Any) -> None:
    """Reject a value that `decode` has passed through although it has another class. Null fits every type."""
    if value is None or hint not in (int, float, bool, list, dict):
        return
    if not isinstance(value, (int, float) if hint is float else hint):
        raise TypeError(f"expected {hint.__name__}, but got {type(value).__name__}")


def _within_limit(text: str) -> str:
    if len(text) > _MAX_VALUE:
        raise ValueError(f"the value has {len(text)} bytes, over the limit of 16 MiB; use its location instead")
    return text
