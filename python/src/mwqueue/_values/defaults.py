"""Arguments without the fields that have their default value. A deployment can add or remove such a field."""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections.abc import Mapping
from typing import Any

from .._base.http import Document
from .classes import codecs, fields_at_default, is_default, is_named_tuple
from .codec import to_json
from .libraries import is_model


class Payload(dict[str, Any]):
    """A call's payload, with its `significant` arguments: those that differ from their defaults."""

    def __init__(self, fields: Document, significant: Document) -> None:
        super().__init__(fields)
        self.significant = significant


def without_default_fields(plain: Any, sources: Mapping[int, tuple[Any, Any]]) -> Any:
    """Remove the default fields from the result of a `Tagger`, given its `sources`."""
    _, source = sources.get(id(plain), (None, None))
    if type(plain) is dict:
        defaults = _default_fields(source)
        return {name: without_default_fields(item, sources) for name, item in plain.items() if name not in defaults}
    if type(plain) is list:
        return [without_default_fields(item, sources) for item in plain[: len(plain) - _trailing_defaults(source)]]
    return plain


def class_names(value: Any) -> list[str]:
    """Return the classes of the objects in a value, outside default fields.

    Without their default fields, `Email(user)` and `Sms(user)` have the same JSON, so only the class tells them apart.
    """
    cls: Any = type(value)
    names, items = [], []
    if dataclasses.is_dataclass(cls) or is_model(cls):
        fields = sorted(_factories(value).keys() - _default_fields(value))
        names, items = [type(value).__name__], [getattr(value, name, None) for name in fields]
    elif is_named_tuple(cls):
        names, items = [cls.__name__], value[: len(value) - _trailing_defaults(value)]
    elif isinstance(value, dict):
        items = [value[key] for key in sorted(value, key=str)]
    elif isinstance(value, list | tuple | set | frozenset):
        items = list(value)
    names += [name for item in items for name in class_names(item)]
    return sorted(names) if isinstance(value, set | frozenset) else names


def _default_fields(value: Any) -> set[str]:
    """Like `fields_at_default`, but include a nested object that is its field's factory with all its defaults."""
    factories = _factories(value)
    names = fields_at_default(value) if factories else set()
    for name, factory in factories.items():
        if type(item := getattr(value, name, None)) is factory and (inner := _factories(item)):
            names |= {name} if inner.keys() <= _default_fields(item) else set()
    return names


def _factories(value: Any) -> dict[str, Any]:
    """Return the default factory of each field. It is empty unless the value is encoded as its fields."""
    cls: Any = type(value)
    if cls in codecs:
        return {}
    if dataclasses.is_dataclass(cls):
        return {field.name: field.default_factory for field in dataclasses.fields(cls)}
    return {name: field.default_factory for name, field in cls.model_fields.items()} if is_model(cls) else {}


def _trailing_defaults(value: Any) -> int:
    """Return the number of items at the end of a named tuple that have their default values."""
    count = 0
    if is_named_tuple(type(value)) and type(value) not in codecs:
        defaults = value._field_defaults
        for name in reversed(value._fields):
            if name not in defaults or not is_default(getattr(value, name), defaults[name]):
                break
            count += 1
    return count


def _to_significant_json(value: Any) -> object:
    if is_model(type(value)) and type(value) not in codecs:
        with contextlib.suppress(Exception):  # A field may not be comparable with its default.
            return value.model_dump(mode="json", by_alias=True, exclude_defaults=True)
    plain = to_json(value)
    if isinstance(plain, dict) and (defaults := _default_fields(value)):
        return {name: item for name, item in plain.items() if name not in defaults}
    return plain


encode_significant = json.JSONEncoder(default=_to_significant_json, allow_nan=False, separators=(",", ":")).encode
"""Like `encode`, without the default fields of dataclasses and models."""
