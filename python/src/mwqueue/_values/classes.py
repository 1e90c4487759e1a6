"""The application's classes: which of them decoding may construct, and how they are taken apart and rebuilt."""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import functools
import os
import sys
import types
import typing
from collections.abc import Callable, Container, Iterable
from datetime import date, datetime, time
from decimal import Decimal
from pathlib import PurePath
from typing import Any, NamedTuple, TypeVar
from uuid import UUID

from .._base.released_names import RELEASED_MODULES
from .libraries import is_model, is_pandas_time, model_from_state, model_state

T = TypeVar("T")
Classes = dict[str, type]
"""Classes by their qualified names."""


class Codec(NamedTuple):
    """The functions that convert an instance to a supported value, and back."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


_SAFE_STRING = "django.utils.safestring.SafeString"

registered: Classes = {}
codecs: dict[type, Codec] = {}


def register_type(
    cls: type[T], /, *, encode: Callable[[T], Any] | None = None, decode: Callable[[Any], T] | None = None
) -> type[T]:
    """Allow a class in the arguments and results of every task. This function also works as a class decorator.

    Dataclasses, enums, named tuples and pydantic models need no functions. For another class, `encode`
    converts an instance to a supported value, and `decode` converts that value back. Clients and
    workers must both register the class.
    """
    if not isinstance(cls, type) or (encode is None) != (decode is None):
        raise TypeError("register_type needs a class, and either both encode and decode or neither")
    if encode and decode:
        codecs[cls] = Codec(encode, decode)
    registered.update(declared_by([cls]))
    return cls


def qualified_name(owner: Any) -> str:
    """Return the name under which a worker imports a function or class, even if its module runs as a script."""
    module = RELEASED_MODULES.get(owner.__module__, owner.__module__)
    if module in ("__main__", "__mp_main__"):
        main = sys.modules[module]
        script = os.path.basename(getattr(main, "__file__", "__main__"))
        module = main.__spec__.name if main.__spec__ else os.path.splitext(script)[0]
    return f"{module}.{owner.__qualname__}"


def imported_codec(name: str) -> Codec | None:
    """Return the codec of an enum or of Django's SafeString, which need no declaration. It imports nothing."""
    parts = name.split(".")
    for cut in range(len(parts) - 1, 0, -1):
        for module in ".".join(parts[:cut]), "__main__":
            found: Any = sys.modules.get(module)
            for part in parts[cut:]:  # Unlike isinstance and getattr, these checks do not evaluate lazy objects.
                found = vars(found).get(part) if issubclass(type(found), type | types.ModuleType) else None
            if issubclass(type(found), enum.EnumType) and qualified_name(found) == name:
                return Codec(lambda member: member.value, functools.partial(_member, found))
            if name == _SAFE_STRING and found:
                return codec_for(found)
    return None


def _member(cls: Any, value: Any) -> Any:
    """Look up a member. Only flags can have a value that their class does not list."""
    if issubclass(cls, enum.Flag) and type(value) is int:
        return cls(value)
    for member in cls:
        if member.value == value:
            return member
    raise TypeError(f"{qualified_name(cls)} has no member with the value {value!r:.80}")


def builtin_value(value: Any) -> Any:
    """Return the equal built-in value for an instance of a subclass of a built-in type, or None."""
    bases: dict[type, Callable[[Any], Any]] = {str: str.__str__, int: int.__int__, float: float.__float__}
    for base, convert in (bases | {dict: dict, list: list, tuple: tuple}).items():
        if isinstance(value, base) and not dataclasses.is_dataclass(value):
            converted = convert(value)
            return converted if converted == (value.value if isinstance(value, enum.Enum) else value) else None
    return None


def annotations_of(owner: Any) -> dict[str, Any]:
    """Resolve the annotations of a function or class. Names that are not importable are omitted."""
    with contextlib.suppress(NameError, TypeError, AttributeError, SyntaxError):
        return typing.get_type_hints(owner)
    if sys.version_info >= (3, 14):
        import annotationlib

        annotations = annotationlib.get_annotations(owner, format=annotationlib.Format.FORWARDREF)
    else:
        annotations = getattr(owner, "__annotations__", {})
    hints: dict[str, Any] = {}
    namespace = getattr(sys.modules.get(owner.__module__), "__dict__", {})
    for name, annotation in annotations.items():
        with contextlib.suppress(NameError, TypeError, AttributeError, SyntaxError):
            hints |= typing.get_type_hints(types.SimpleNamespace(__annotations__={name: annotation}), namespace)
    return hints


field_types: Callable[[Any], dict[str, Any]] = functools.cache(annotations_of)


def is_named_tuple(cls: type) -> bool:
    """Report whether a class was made by `NamedTuple` or `namedtuple`."""
    return issubclass(cls, tuple) and hasattr(cls, "_fields")


def declared_by(hints: Iterable[Any]) -> Classes:
    """Return the classes that annotations mention, directly or in the fields of other classes."""
    seen: dict[int, Any] = {}
    pending = list(hints)
    while pending:
        if id(hint := pending.pop()) not in seen:
            seen[id(hint)] = hint
            with contextlib.suppress(NameError):  # An alias can mention a name that only type checkers import.
                pending += _mentioned_by(hint)
    return {qualified_name(hint): hint for hint in seen.values() if isinstance(hint, type)}


def undeclared_in(hint: Any, classes: Classes) -> list[str]:
    """Return the names of the application's classes in an annotation that are not in `classes` or registered."""
    return [
        name
        for name, cls in declared_by([hint]).items()
        if name not in classes and name not in registered and not imported_codec(name)
        if dataclasses.is_dataclass(cls) or is_model(cls) or is_named_tuple(cls) or issubclass(cls, enum.Enum)
    ]


def _mentioned_by(hint: Any) -> Iterable[Any]:
    if origin := typing.get_origin(hint):
        return origin, *typing.get_args(hint)
    if isinstance(hint, enum.Enum):  # in a Literal
        return [type(hint)]
    if isinstance(hint, TypeVar):
        return hint.__bound__, *hint.__constraints__
    if not isinstance(hint, type):
        return getattr(hint, "__supertype__", None), getattr(hint, "__value__", None)
    if is_model(hint):
        return [field.annotation for field in typing.cast(Any, hint).model_fields.values()]
    if dataclasses.is_dataclass(hint) or typing.is_typeddict(hint) or is_named_tuple(hint):
        bases = getattr(hint, "__orig_bases__", ())
        fields = (each for cls in hint.__mro__ for each in field_types(cls).values())
        return *fields, *(argument for base in bases for argument in typing.get_args(base))
    return ()


def codec_for(cls: Any) -> Codec | None:
    """Return the codec of a class that is neither a dataclass nor a model, or that has a registered codec."""
    if cls in codecs:
        return codecs[cls]
    if issubclass(cls, enum.Enum):
        return Codec(lambda member: member.value, cls)
    if dataclasses.is_dataclass(cls):
        return None
    if is_named_tuple(cls):
        return Codec(list, lambda items: cls(*items))
    if issubclass(cls, date | time):
        return Codec(cls.isoformat, functools.partial(parse_time, cls))
    is_address = cls.__module__ in ("ipaddress", "pydantic.networks")
    if is_address or issubclass(cls, UUID | Decimal | PurePath):
        return Codec(str, cls)
    for base, convert in (str, str.__str__), (int, int.__int__), (float, float.__float__):
        if issubclass(cls, base):
            return Codec(convert, cls)
    return None


def parse_time(cls: Any, text: str) -> Any:
    """Parse ISO 8601 text. The `fromisoformat` of a subclass can lose the offset, as that of pandas does."""
    if is_pandas_time(cls):
        return cls(text)
    value = cls.fromisoformat(text)
    if cls is not datetime and isinstance(value, datetime) and value.tzinfo is None:
        with contextlib.suppress(ValueError):  # A subclass can accept more formats.
            return value.replace(tzinfo=datetime.fromisoformat(text).tzinfo)
    return value


def fields_at_default(value: Any) -> set[str]:
    """Return the fields of a dataclass or model that have their default values. No default factory runs."""
    is_dataclass = dataclasses.is_dataclass(value)
    fields = {field.name: field for field in dataclasses.fields(value)} if is_dataclass else type(value).model_fields
    names = set()
    for name, field in fields.items():
        item = getattr(value, name, None)
        if field.default_factory in (list, dict, set):
            has_default = type(item) is field.default_factory and not item
        else:
            has_default = is_default(item, field.default)
        if has_default:
            names.add(name)
    return names


def is_default(value: Any, default: Any) -> bool:
    """Report whether a value is the default of its field or parameter."""
    if value is default:
        return True
    try:  # Equality ignores the sign of a zero, and repr hides the value of a secret.
        return type(value) is type(default) and repr(value) == repr(default) and bool(value == default)
    except Exception:  # For example, the comparison of two arrays has no truth value.
        return False


def state_of(value: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the fields of a dataclass or model, and the rest of its state, which plain JSON omits."""
    cls = type(value)
    if is_model(cls):
        return model_state(value)
    fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}
    names = [field.name for field in dataclasses.fields(value) if hasattr(value, field.name)]
    for name in getattr(value, "__dict__", ()):
        if name != "__orig_class__" and not isinstance(getattr(cls, name, None), functools.cached_property):
            names.append(name)
    return fields, {name: getattr(value, name) for name in names if name not in fields}


def from_state(cls: Any, fields: dict[str, Any], rest: dict[str, Any], optional: Container[str] | None = None) -> Any:
    """Invert `state_of`. Validators and `__post_init__` do not run again, because they could change the values.

    The sender can have another version of the class. Missing fields get their defaults, and unknown fields are
    dropped. If `optional` is given, dropping any other field is an error.
    """
    if is_model(cls):
        if cls.model_config.get("extra") != "allow":
            untouched = [name for name in rest.get("unset", ()) if not _has_items(fields[name])]
            fields = _known_fields(cls, fields, cls.model_fields, optional, untouched)
        _require(cls, fields, (name for name, field in cls.model_fields.items() if field.is_required()))
        return model_from_state(cls, fields, rest)
    known = {field.name: field for field in dataclasses.fields(cls)}
    fields = _known_fields(cls, fields, known, optional)
    for name, field in known.items():
        if name in fields or name in rest:
            continue
        if field.default is not dataclasses.MISSING:
            fields[name] = field.default
        elif field.default_factory is not dataclasses.MISSING:
            fields[name] = field.default_factory()
    _require(cls, fields, (name for name, field in known.items() if field.init))
    value = object.__new__(cls)
    for name, item in (fields | rest).items():
        object.__setattr__(value, name, item)
    return value


def _has_items(value: object) -> bool:
    """pydantic does not count a field as set if its default collection was changed in place."""
    return isinstance(value, list | dict | set) and bool(value)


def _known_fields(
    cls: type,
    fields: dict[str, Any],
    known: Container[str],
    optional: Container[str] | None,
    unset: Container[str] = (),
) -> dict[str, Any]:
    for name in fields:
        if name not in known and optional is not None and name not in optional and name not in unset:
            raise TypeError(f"{cls.__qualname__} has no field {name!r}")
    return {name: item for name, item in fields.items() if name in known}


def _require(cls: type, fields: dict[str, Any], required: Iterable[str]) -> None:
    if missing := set(required) - fields.keys():
        raise TypeError(f"{cls.__qualname__} needs the field {min(missing)!r}")
