"""Plain JSON, as other languages read and write it. Type annotations drive the decoding."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import enum
import json
import types
import typing
from collections import abc
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import PurePath
from typing import Any
from uuid import UUID

from .classes import codecs, field_types, parse_time
from .libraries import is_lazy_text, is_model, is_numpy_scalar, is_pandas_time

UNCONVERTED = (Any, int, str, float, bool, object)
"""The annotations for which `decode` returns every value unchanged."""

JSON_TYPES = (dict, list, str, int, float, bool)


class ResultOf:
    """A placeholder for the result of a workflow step."""

    MARKER = "mwqueue_step_output"
    """The word by which a workflow recognizes a placeholder that was formatted into a string."""

    def __init__(self, step: str, workflow: object) -> None:
        self.step, self.workflow = step, workflow

    def __repr__(self) -> str:
        return f"<{self.MARKER} {self.step}>"

    def __bool__(self) -> bool:
        raise TypeError(
            f"the output of step {self.step!r} has no value until that step has run; "
            'test the result with the option if_, or the variable with "is not None"'
        )


def unsupported(value: object) -> TypeError:
    """Return the error for a value that cannot be encoded."""
    if isinstance(value, ResultOf):
        return TypeError(f"the result of step {value.step!r} can be passed only to a step of the same workflow")
    instead = "dict(value)" if isinstance(value, abc.Mapping) else "an ID, a dataclass or plain data"
    remedy = f"pass {instead}, or give the class a codec with mwqueue.register_type"
    return TypeError(f"cannot encode {type(value).__qualname__} as JSON; {remedy}")


def to_json(value: Any) -> object:
    """Convert a value that the `json` module does not support. It is the encoder's `default`."""
    if type(value) in codecs:
        return codecs[type(value)].encode(value)
    if is_lazy_text(value):
        return str(value)
    if is_model(type(value)):
        return value.model_dump(mode="json", by_alias=True)
    if is_numpy_scalar(value) and not is_numpy_scalar(value.item()):
        return value.item()
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, UUID | Decimal | PurePath):
        return str(value)
    if isinstance(value, bytes | bytearray):
        return base64.b64encode(value).decode()
    if isinstance(value, abc.Mapping):
        return dict(value)
    if isinstance(value, abc.Set | abc.Sequence):
        return list(value)
    raise unsupported(value)


encode = json.JSONEncoder(default=to_json, allow_nan=False, separators=(",", ":")).encode


def accepts_object(hint: Any) -> bool:
    """Report whether a JSON object can be a value of the annotated type."""
    origin = typing.get_origin(hint) or hint
    if origin in (typing.Union, types.UnionType):
        return any(map(accepts_object, typing.get_args(hint)))
    others = (
        int,
        float,
        abc.Sequence,
        abc.Set,
        date,
        time,
        timedelta,
        UUID,
        Decimal,
        PurePath,
        enum.Enum,
        types.NoneType,
    )
    return not isinstance(origin, type) or origin in codecs or not issubclass(origin, others)


def is_unconverted(value: Any, hint: Any) -> bool:
    """Report whether plain JSON already has the annotated type, so that `decode` returns an equal value."""
    if value is None or hint in UNCONVERTED:
        return True
    origin, parameters = typing.get_origin(hint) or hint, typing.get_args(hint)
    if origin in (typing.Union, types.UnionType):
        return type(value) in parameters
    if origin is not type(value):
        return False
    if origin is dict and parameters:
        return parameters[0] in (str, Any) and all(is_unconverted(item, parameters[-1]) for item in value.values())
    return not parameters or all(is_unconverted(item, parameters[0]) for item in value)


class PlainDecoder:
    """Converts plain JSON to annotated types. Values that need no conversion are not validated."""

    def decode(self, value: Any, hint: Any) -> Any:
        """Restore the types that JSON lacks."""
        if type(value) not in JSON_TYPES or hint in UNCONVERTED:
            return value
        origin, parameters = typing.get_origin(hint) or hint, typing.get_args(hint)
        if origin in (typing.Union, types.UnionType):
            return self._union(value, parameters)
        if not isinstance(origin, type):  # a NewType, an alias from a type statement, or a special form
            return self.decode(value, getattr(origin, "__supertype__", getattr(origin, "__value__", Any)))
        if origin in codecs:
            return codecs[origin].decode(value)
        if is_model(origin) or dataclasses.is_dataclass(origin):
            return self._object(value, origin)
        if issubclass(origin, enum.Enum):
            return origin(value)
        if issubclass(origin, datetime | date | time):
            return parse_time(origin, expect(value, str, origin))
        if origin is timedelta or is_pandas_time(origin):
            return typing.cast(Any, origin)(seconds=value)
        if issubclass(origin, UUID | Decimal | PurePath):
            return origin(str(value))
        if origin in (bytes, bytearray):
            return origin(base64.b64decode(value, validate=True))
        return self._collection(value, origin, parameters)

    def _object(self, value: Any, cls: Any) -> Any:
        if is_model(cls):
            return cls.model_validate_json(encode(value))
        hints = {field.name: field_types(cls).get(field.name, Any) for field in dataclasses.fields(cls) if field.init}
        given = expect(value, dict, cls)
        return cls(**{name: self.decode(given[name], hint) for name, hint in hints.items() if name in given})

    def _collection(self, value: Any, origin: Any, parameters: tuple[Any, ...]) -> Any:
        if typing.is_typeddict(origin):
            hints, given = field_types(origin), expect(value, dict, origin)
            return {name: self.decode(item, hints.get(name, Any)) for name, item in given.items()}
        if origin in (dict, abc.Mapping, abc.MutableMapping):
            key, item = parameters or (Any, Any)
            return {_decode_key(k, key): self.decode(v, item) for k, v in expect(value, dict, origin).items()}
        if issubclass(origin, tuple) and hasattr(origin, "_fields"):
            return origin(*map(self.decode, value, (field_types(origin).get(name, Any) for name in origin._fields)))
        if origin is tuple and parameters and parameters[-1] is not Ellipsis:
            return tuple(self.decode(*pair) for pair in zip(expect(value, list, origin), parameters, strict=True))
        if origin in (list, tuple, set, frozenset):
            expect(value, list, origin)
        elif origin not in (abc.Sequence, abc.Iterable, abc.Collection, abc.Set) or not isinstance(value, list):
            return value
        items = [self.decode(item, parameters[0]) for item in value] if parameters else value
        return origin(items) if origin in (tuple, set, frozenset) else set(items) if origin is abc.Set else items

    def _union(self, value: Any, members: tuple[Any, ...]) -> Any:
        if type(value) in members:
            return value
        scalars = (int, str, float, bool, types.NoneType)
        candidates = [member for member in members if member not in scalars]
        if isinstance(value, dict):  # Prefer the dataclass that has all of the object's fields.
            candidates.sort(key=lambda c: dataclasses.is_dataclass(c) and not value.keys() <= field_types(c).keys())
        for member in candidates:
            with contextlib.suppress(TypeError, ValueError, ArithmeticError):
                return self.decode(value, member)
        if candidates and not (isinstance(value, int) and float in members):
            raise TypeError(f"{value!r:.80} matches none of {members}")
        return value


decode = PlainDecoder().decode


def _decode_key(key: str, hint: Any) -> Any:
    is_number = isinstance(hint, type) and issubclass(hint, int | float)
    return decode(json.loads(key) if is_number and type(key) is str else key, hint)


def expect(value: Any, kind: type | tuple[type, ...], hint: type) -> Any:
    """Return a value if it has the JSON type that an annotation needs, and raise `TypeError` otherwise."""
    if not isinstance(value, kind):
        raise TypeError(f"cannot convert {value!r:.80} to {hint.__qualname__}")
    return value


def from_json_form(value: Any, hint: Any) -> Any:
    """Convert a value that is only the JSON form of its annotation, such as a string for a `date`."""
    try:
        if typing.get_origin(hint) in (typing.Union, types.UnionType):
            for member in typing.get_args(hint):
                if (
                    typing.get_origin(member) in (type(value), typing.Literal)
                    and from_json_form(value, member) is value
                ):
                    return value
        converted = decode(value, hint)
        is_same = converted is value or (type(converted) is type(value) and converted == value)
    except Exception:  # The application's constructors can raise anything.
        return value
    return value if is_same else converted


def wire_bytes(field: str | dict[str, str] | None) -> bytes:
    """Decode a result or an output, which the API sends as text or as base64."""
    return base64.b64decode(field["base64"]) if isinstance(field, dict) else (field or "").encode()
