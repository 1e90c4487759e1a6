"""The digests that distinguish steps with the same name. `StepMatcher` compares them."""

from __future__ import annotations

import dataclasses
import hashlib
import inspect
from collections.abc import Iterable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from typing import Any
from uuid import UUID

from .._context.journal import Journal
from .declared.matching import StepDigests, digest

_MAX_VALUES = 10_000  # per argument
_MAX_DEPTH = 10
_OMITTED = ...


def identify_step(journal: Journal, args: tuple[object, ...], kwargs: Mapping[str, object]) -> str:
    """Return the `StepDigests` of a step's arguments. They omit values without a stable form, such as connections."""
    forms, dates, volatile = [], [], []
    for name, value in (*enumerate(args), *sorted(kwargs.items())):
        reader = _Reader(journal)
        try:
            form = reader.form(value, 0)
        except Exception:  # The value is too large, or the application's attributes can raise anything.
            form = _OMITTED
        if form is not _OMITTED:
            forms.append((name, form))
        dates += [(name, day) for day in sorted(reader.dates)]
        volatile += [(name, text) for text in sorted(reader.volatile)]
    digests = [digest(ascii(values)) if values else "" for values in (forms, dates, volatile)]
    if (own_id := journal._job.get("task")) and own_id in (text := ascii(forms)):
        digests.append(digest(text.replace(own_id, "self")))
    return str(StepDigests(*digests))


class _Reader:
    """Converts one argument to a form whose `ascii` text is the same in every process."""

    def __init__(self, journal: Journal) -> None:
        self._journal, self._count = journal, 0
        self.dates: list[int] = []
        self.volatile: list[str] = []

    def form(self, value: Any, depth: int) -> object:
        self._count += 1
        if self._count > _MAX_VALUES or depth > _MAX_DEPTH:
            raise OverflowError
        cls: Any = type(value)  # isinstance would evaluate a lazy object.
        if issubclass(cls, str):  # The digest must neither reveal a secret nor change with its value.
            return self._journal.name_secrets(str.__str__(value))
        if issubclass(cls, int):
            return "int", hex(value)  # Python limits the length of decimal numbers.
        if value is None or issubclass(cls, Decimal | UUID | PurePath):
            return value
        if issubclass(cls, Enum):
            return value.name
        if cls is list or issubclass(cls, tuple):
            return [self.form(each, depth + 1) for each in value]
        if cls in (set, frozenset):
            return self._unordered(value, depth)
        if issubclass(cls, dict):
            return self._unordered(dict.items(value), depth)
        if dataclasses.is_dataclass(cls):
            return [self.form(_field(value, each.name), depth + 1) for each in dataclasses.fields(cls)]
        if hasattr(cls, "__pydantic_fields_set__"):
            return self._unordered(vars(value).items(), depth)
        if hasattr(cls, "_meta") and hasattr(cls, "pk"):  # a Django model
            return cls.__name__, self.form(value.pk, depth + 1)
        if issubclass(cls, date) and not issubclass(cls, datetime):
            self.dates.append(value.toordinal())
        elif issubclass(cls, float | datetime | time | timedelta):
            self.volatile.append(str(value))
        elif cls is bytes:
            self.volatile.append(hashlib.sha256(value).hexdigest())
        return _OMITTED

    def _unordered(self, values: Iterable[object], depth: int) -> object:
        return sorted((self.form(each, depth + 1) for each in values), key=ascii)


def _field(value: object, name: str) -> object:
    """Read a dataclass field without calling its descriptor, which in an ORM can query the database."""
    if inspect.ismemberdescriptor(inspect.getattr_static(value, name, None)):  # a slot
        return getattr(value, name)
    return vars(value).get(name, _OMITTED)
