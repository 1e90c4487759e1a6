"""Exact encoding of values, as plain JSON and a separate tag that records the Python types.

The tag is None if JSON preserves the value. docs/reference/remote-workers.md specifies the other tags.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import json
import math
import re
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from pathlib import Path, PurePosixPath, PureWindowsPath
from types import MappingProxyType
from typing import Any, is_typeddict
from uuid import UUID
from zoneinfo import ZoneInfo

from .classes import (
    Classes,
    Codec,
    builtin_value,
    codec_for,
    codecs,
    declared_by,
    fields_at_default,
    from_state,
    imported_codec,
    qualified_name,
    registered,
    state_of,
)
from .codec import decode, encode, to_json, unsupported
from .libraries import (
    is_lazy_text,
    is_model,
    is_numpy_scalar,
    is_pandas_time,
    loaded_relationships,
    numpy_from_state,
    numpy_state,
    pandas_from_state,
    pandas_state,
    unpatched,
)

Tagged = tuple[Any, Any]
"""A value's plain JSON and its tag."""

ANY_BUILTIN = str | int | float | dict[Any, Any] | list[Any] | tuple[Any, ...]
"""The annotation with which a `Restorer` accepts the equal built-in value for every subclass that it lacks."""

_SCALARS: dict[str, type] = {
    "bytes": bytes,
    "bytearray": bytearray,
    "date": unpatched(date),
    "decimal": Decimal,
    "uuid": UUID,
    "path": type(Path()),
    "posixpath": PurePosixPath,
    "windowspath": PureWindowsPath,
}
_NUMBERS: dict[str, type] = {"float": float, "complex": complex, "fraction": Fraction}
_SEQUENCES: dict[str, type] = {"list": list, "tuple": tuple, "set": set, "frozenset": frozenset}
_MAPPINGS: dict[str, type] = {"ordereddict": OrderedDict, "counter": Counter, "mappingproxy": MappingProxyType}
_NAMES = {cls: name for name, cls in (_SCALARS | _NUMBERS | _SEQUENCES | _MAPPINGS).items()}
_FACTORIES = {cls.__name__: cls for cls in (int, float, str, bool, list, dict, set, tuple, Decimal, Counter)}
_SURROGATE_PAIR = re.compile("[\ud800-\udbff][\udc00-\udfff]")


class UndeclaredClass(TypeError):
    """The receiver of a value cannot construct its class."""


def is_simple(value: Any) -> bool:
    """Report whether a value is one of the common scalars that need no `Tagger`."""
    return value is None or type(value) in (int, bool) or (type(value) is str and value.isascii())


class Tagger:
    """Splits values into plain JSON and tags. It raises `TypeError` for a value that could not be restored.

    `classes` are the classes that the receiver declares, or None if the receiver checks them itself.
    `placeholder` returns the JSON for a workflow step's output, and None for other objects.
    `expected` are the classes that a result's function declares.
    """

    def __init__(
        self,
        classes: Classes | None,
        placeholder: Callable[[object], Any] | None = None,
        expected: Classes | None = None,
    ) -> None:
        self._classes, self._placeholder, self._expected = classes, placeholder, classes or expected or {}
        self.objects: list[Any] = []
        """The pandas scalars and the instances of the application's classes that were seen."""
        self.sources: dict[int, tuple[Any, Any]] = {}
        """The plain JSON of each such instance, and the instance, by the `id` of the former."""

    def split(self, value: Any) -> Tagged:
        """Return a value's plain JSON and its tag."""
        cls = type(value)
        if cls is str:
            if not value.isascii() and _SURROGATE_PAIR.search(value):
                raise ValueError(f"JSON would merge the surrogates in {value!r:.80}; pass bytes instead")
            return value, None
        if cls is int or cls is bool or value is None or (cls is float and math.isfinite(value)):
            return value, None
        if cls is dict:
            return self._dict(value)
        if cls is list:
            items, tags = self._items(value)
            return items, ["list", tags] if tags else None
        return (cls not in codecs and self._standard(value)) or self._object(value)

    def _items(self, values: Iterable[Any]) -> Tagged:
        items, tags = [], []
        for value in values:
            item, tag = self.split(value)
            items.append(item)
            tags.append(tag)
        return items, _shorten(tags)

    def _dict(self, value: Mapping[Any, Any]) -> Tagged:
        if all(type(key) is str for key in value):
            plain, tags = {}, {}
            for key, item in value.items():
                plain[self.split(key)[0]], tag = self.split(item)
                if tag:
                    tags[key] = tag
            return plain, tags or None
        keys = [(key, tag) if type(key) is str else (encode(key), ["json", tag]) for key, tag in map(self.split, value)]
        items, item_tags = self._items(value.values())
        plain = dict(zip((key for key, _ in keys), items, strict=True))
        if len(plain) == len(value):
            return plain, ["dict", _shorten([tag for _, tag in keys]), item_tags]
        pairs, pair_tags = self._items(map(list, value.items()))  # Keys such as 1 and "1" collide in JSON.
        return pairs, ["pairs", pair_tags]

    def _standard(self, value: Any) -> Tagged | None:
        cls = unpatched(type(value))
        name = _NAMES.get(cls)
        if name in _SCALARS:
            return to_json(value), name
        if name in _NUMBERS:
            return str(value), name
        if name in _SEQUENCES:
            # An idempotency key needs the same order in every process, but only numbers have stable hashes.
            is_stable = cls is tuple or all(isinstance(item, int | float | UUID | Decimal) for item in value)
            items, tags = self._items(value if is_stable else sorted(value, key=lambda item: encode(self.split(item))))
            return items, [name, tags]
        if name in _MAPPINGS:
            plain, tag = self._dict(value)
            return plain, [name, tag]
        if cls is defaultdict and value.default_factory in (None, *_FACTORIES.values()):
            plain, tag = self._dict(value)
            return plain, ["defaultdict", tag, getattr(value.default_factory, "__name__", None)]
        if cls is deque:
            items, tags = self._items(value)
            return items, ["deque", tags, value.maxlen]
        if cls is range:
            return list(value), ["range", value.start, value.stop, value.step]
        if cls is timedelta:
            return value.total_seconds(), ["timedelta", value.days, value.seconds, value.microseconds]
        if cls is time or cls is unpatched(datetime):
            zone: Any = value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
            if type(value.tzinfo) is timezone and value.tzname() != timezone(value.utcoffset()).tzname(None):
                zone = [value.tzname()]
            return value.isoformat(), [cls.__name__, zone, value.fold] if zone or value.fold else cls.__name__
        return self._library(value)

    def _library(self, value: Any) -> Tagged | None:
        if is_lazy_text(value):
            return self.split(str(value))
        if is_numpy_scalar(value) and (state := numpy_state(value)):
            plain, tag = self.split(state[1])
            return plain, ["numpy", state[0], tag]
        if not is_pandas_time(type(value)):
            return None
        if isinstance(value, datetime) and value.tzinfo is None and getattr(value, "nanosecond", None) == 0:
            return None  # mwqueue 1.2 can read such a Timestamp as an ordinary class.
        if not any(map(is_pandas_time, (self._expected | registered).values())):
            raise _undeclared(qualified_name(type(value)))
        self.objects.append(value)
        plain, details = pandas_state(value)
        return plain, ["pandas", *details]

    def _object(self, value: Any) -> Tagged:
        if self._placeholder and (plain := self._placeholder(value)):
            return plain, "result"
        cls = type(value)
        name, codec, rest = qualified_name(cls), codec_for(cls), dict[str, Any]()
        is_exact = codec is not None and _is_exact(codec, value)
        is_declared = ((self._classes or {}).get(name) or registered.get(name)) is cls
        is_allowed = is_declared or self._classes is None or _is_imported(name, value)
        if is_allowed and not is_declared and (builtin := builtin_value(value)) is not None:
            plain, tag = self.split(builtin)
            return plain, ["subclass", name, tag, is_exact]
        if codec and is_exact:
            state = codec.encode(value)
        elif is_model(cls) or (dataclasses.is_dataclass(cls) and cls.__new__ is object.__new__):
            state, rest = state_of(value)
        else:
            raise unsupported(value)
        if not is_allowed:
            raise _undeclared(name)
        if is_model(cls) and (related := loaded_relationships(value)):
            raise TypeError(
                f"{name} would lose its relationship {related[0]!r}; use its ID, or a model without a table"
            )
        self.objects.append(value)
        plain, tag = self.split(state)
        self.sources.setdefault(id(plain), (plain, value))  # A codec can wrap an instance that has the fields.
        return plain, ["class", name, tag, *(self.split(rest) if rest else ())]


def defaults_of(objects: Iterable[Any]) -> dict[str, list[str]]:
    """Return, by class name, the fields that have their default value in all objects of that class."""
    common: dict[type, set[str]] = {}
    for value in objects:
        cls = type(value)
        has_fields = cls not in codecs and (is_model(cls) or dataclasses.is_dataclass(cls))
        if has_fields and common.get(cls, True):
            names = fields_at_default(value)
            common[cls] = common.get(cls, names) & names
    return {qualified_name(cls): sorted(names) for cls, names in common.items() if names}


def _is_exact(codec: Codec, value: Any) -> bool:
    """Check a built-in codec, because a subclass can have its own constructor and attributes."""
    if type(value) in codecs or isinstance(value, enum.Enum):
        return True
    try:
        copy = codec.decode(codec.encode(value))
    except Exception:
        return False
    is_subclass = isinstance(value, str | int | float | tuple | Decimal | date | time)
    return copy == value and (not is_subclass or getattr(copy, "__dict__", None) == getattr(value, "__dict__", None))


def _is_imported(name: str, value: Any) -> bool:
    """Report whether a receiver that has imported the value's module can restore it without a declaration."""
    codec = imported_codec(name)
    return codec is not None and type(codec.decode(codec.encode(value))) is type(value)


def _undeclared(name: str) -> TypeError:
    return UndeclaredClass(
        f"the class {name} is not declared; add it to the task's annotations, or call mwqueue.register_type"
    )


def _shorten(tags: list[Any]) -> list[Any]:
    """Return no tag if no item has a tag, and one tag if all items have the same tag."""
    if not any(tags):
        return []
    # Tags can contain values, where 1 and 1.0 must stay distinct.
    return tags[:1] if tags.count(tags[0]) == len(tags) and len(set(map(repr, tags))) == 1 else tags


class Restorer:
    """Inverts `Tagger`. Apart from standard types, it constructs only `classes` and the registered classes.

    `hint` is the value's annotation. If it mentions a built-in type, that type can replace an unknown subclass.
    Fields that a class lacks are dropped. For arguments, `defaults` lists the only fields that may be dropped.
    """

    def __init__(
        self,
        classes: Classes,
        hint: Any,
        placeholder: Callable[[Any], Any] | None = None,
        defaults: Mapping[str, list[str]] | None = None,
    ) -> None:
        self._classes, self._hint, self._placeholder, self._defaults = classes, hint, placeholder, defaults

    def join(self, plain: Any, tag: Any) -> Any:
        """Return the value for plain JSON and its tag."""
        if tag is None:
            return plain
        if isinstance(tag, dict):
            return {key: self.join(item, tag.get(key)) for key, item in plain.items()}
        words: list[Any] = [tag] if isinstance(tag, str) else tag
        match words:
            case ["class", name, state, *rest]:
                return self._object(name, self.join(plain, state), self.join(*rest) if rest else {})
            case ["subclass", name, inner, is_exact]:
                return self._subclass(name, self.join(plain, inner), is_exact)
            case [name] if name in _SCALARS:
                return decode(plain, _SCALARS[name])
            case [name] if name in _NUMBERS:
                return _NUMBERS[name](plain)
            case [name, tags] if name in _SEQUENCES:
                return _SEQUENCES[name](self._items(plain, tags))
            case [name, inner] if name in _MAPPINGS:
                return _MAPPINGS[name](self.join(plain, inner))
            case ["datetime" | "time" as name, *details]:
                zone, fold = details or (None, 0)
                moment = (datetime if name == "datetime" else time).fromisoformat(plain)
                if isinstance(zone, list):
                    return moment.replace(tzinfo=timezone(moment.utcoffset() or timedelta(), *zone), fold=fold)
                return moment.replace(tzinfo=ZoneInfo(zone) if zone else moment.tzinfo, fold=fold)
            case ["timedelta", *parts]:
                return timedelta(*parts)
            case ["dict", keys, items]:
                return dict(zip(self._items(list(plain), keys), self._items(list(plain.values()), items), strict=True))
            case ["json", inner]:
                return self.join(json.loads(plain), inner)
            case ["pairs", tags]:
                return dict(self._items(plain, tags))
            case ["defaultdict", inner, factory]:
                return defaultdict(factory and _FACTORIES[factory], self.join(plain, inner))
            case ["deque", tags, limit]:
                return deque(self._items(plain, tags), limit)
            case ["range", *bounds]:
                return range(*bounds)
            case ["numpy", code, inner]:
                return numpy_from_state(code, self.join(plain, inner))
            case ["pandas", *details]:
                return pandas_from_state(*details)
            case ["result"] if self._placeholder:
                return self._placeholder(plain)
            case ["unsupported", message]:
                raise UndeclaredClass(message)
        raise ValueError(f"unknown type tag {tag!r:.80}; upgrade mwqueue")

    def _items(self, items: list[Any], tags: list[Any]) -> list[Any]:
        if not tags:
            return items
        return [self.join(*pair) for pair in zip(items, tags * len(items) if len(tags) == 1 else tags, strict=True)]

    def _subclass(self, name: str, builtin: Any, is_exact: bool) -> Any:
        if is_exact and (name in self._classes or name in registered or imported_codec(name)):
            return self._object(name, builtin, {})
        if isinstance(builtin, self._builtin_types):
            return builtin
        remedy = "add it to the task's annotations" if is_exact else "convert the value before it is stored"
        kind = type(builtin).__name__
        raise UndeclaredClass(f"a {name} would arrive as a plain {kind}; {remedy}, or annotate it as {kind}")

    @functools.cached_property
    def _builtin_types(self) -> tuple[type, ...]:
        mentioned = (dict if is_typeddict(cls) else cls for cls in declared_by([self._hint]).values())
        return tuple(
            cls for cls in mentioned if cls.__module__ in ("builtins", "collections.abc") and cls is not object
        )

    def _object(self, name: str, state: Any, rest: dict[str, Any]) -> Any:
        if (cls := self._classes.get(name) or registered.get(name)) is None:
            if codec := imported_codec(name):
                return codec.decode(state)
            raise _undeclared(name)
        if codec := codec_for(cls):
            return codec.decode(state)
        return from_state(cls, state, rest, None if self._defaults is None else self._defaults.get(name, ()))
