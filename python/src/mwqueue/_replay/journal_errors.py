"""The stored form of a step's exception. docs/reference/remote-workers.md specifies it.

Decoding imports nothing. It constructs only exceptions, and the types that a step's result can have.
"""

from __future__ import annotations

import contextlib
import enum
import json
import math
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any

from .._base.http import Document
from .._values.tags import ANY_BUILTIN, Restorer, Tagger

_MAX_DEPTH = 12
_MAX_DETAIL = 16 << 10
_LIMITS = (_MAX_DETAIL, 5000), (2000, 5000), (300, 200), (300, 10), (100, 0)  # characters per text, and parts
_CONTAINERS: dict[str, type] = {cls.__name__: cls for cls in (list, tuple, set, frozenset)}
_SIZED = (dict, *_CONTAINERS.values())
_UNREAD = {"args", "__dict__", "__weakref__", "__traceback__", "__cause__", "__context__"}


class Omitted:
    """Stands for an object in an exception that cannot be stored, such as an HTTP response. It keeps the numbers."""

    def __init__(self, name: str, is_true: bool, numbers: dict[str, Any]) -> None:
        vars(self).update(numbers, _name=name, _is_true=is_true)

    def __repr__(self) -> str:
        return f"<omitted {self._name}>"

    def __bool__(self) -> bool:
        return bool(self._is_true)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f"the journal does not store {vars(self).get('_name')}.{name} with a step's exception; read it inside the "
            "step, and return it or raise your own exception"
        )


def detail_of(error: BaseException, mask: Callable[[str], str], step_digests: str = "") -> str:
    """Encode an exception's classes, text, arguments, attributes and causes. A large exception is abridged."""
    call = {"call": step_digests} if step_digests else {}
    for max_text, max_parts in _LIMITS:
        text = json.dumps(_Describer(mask, max_text, max_parts).error(error, 0) | call, separators=(",", ":"))
        if len(text) <= _MAX_DETAIL:
            return text
    return json.dumps({"classes": _class_names(error)[:20], "text": "", "args": [], "fields": {}} | call)


def error_in(entry: Document) -> BaseException | None:
    """Return the exception of a failed entry, or None if the entry has no `detail` from `detail_of`."""
    try:
        return _restore_error(json.loads(entry["detail"]))
    except (ValueError, LookupError, TypeError, AttributeError):  # Another language or masking has changed the format.
        return None


def chain_of(error: BaseException) -> set[int]:
    """Return the identities of an exception and of all exceptions that it wraps."""
    seen: set[int] = set()
    unread: list[BaseException | None] = [error]
    while unread:
        if (each := unread.pop()) is not None and id(each) not in seen:
            seen.add(id(each))
            unread.append(each.__cause__)  # An unrelated error in an except block has only a __context__.
            if isinstance(each, BaseExceptionGroup):
                unread += each.exceptions
    return seen


def stored_error(entry: Document) -> BaseException:
    """Return the exception of a failed entry, which mwqueue 1.2 may have written."""
    error = error_in(entry)
    return _decode_old_error(entry.get("error", "")) if error is None else error


def _decode_old_error(text: str) -> Exception:
    """Decode the classes, arguments and attributes that mwqueue 1.2 stores in `error`. It imports nothing."""
    with contextlib.suppress(ValueError, TypeError):
        classes, args, fields = json.loads(text)
        for module, name in classes:
            with contextlib.suppress(LookupError, TypeError, AttributeError):
                cls: Any = sys.modules[module]
                for part in name.split("."):
                    cls = vars(cls)[part]
                if issubclass(cls, Exception):
                    error: Exception = cls.__new__(cls)
                    error.args = tuple(args)
                    for field, value in fields.items():
                        setattr(error, field, value)
                    return error
    return RuntimeError(text)


class _Describer:
    def __init__(self, mask: Callable[[str], str], max_text: int, max_parts: int) -> None:
        self._mask: Callable[[str], str] = lambda text: mask(text)[:max_text]
        self._max_parts = max_parts
        self._parts = 0
        self._open: set[int] = set()  # the identities of the enclosing exceptions

    def error(self, error: BaseException, depth: int) -> Document:
        self._open.add(id(error))
        found: Document = {
            "classes": _class_names(error),
            "text": self._mask(text_of(error)),
            "args": [self._value(each, depth) for each in error.args],
            "fields": {name: self._value(value, depth) for name, value in _attributes(error)},
        }
        for name in "__cause__", "__context__":
            if (link := getattr(error, name)) is not None and self._may_enter(link, depth):
                is_cause = name == "__context__" and link is error.__cause__
                found[name] = "cause" if is_cause else self.error(link, depth + 1)
        if factory := _factory_of(error):
            found["factory"] = [factory[0], self._value(factory[1], depth)]
        self._open.remove(id(error))
        return found

    def _may_enter(self, value: object, depth: int) -> bool:
        self._parts += 1
        return depth < _MAX_DEPTH and self._parts <= self._max_parts and id(value) not in self._open

    def _value(self, value: Any, depth: int) -> Any:
        cls = type(value)
        if cls is str:
            return self._mask(value)
        if cls in (int, bool, types.NoneType) or (cls is float and math.isfinite(value)):
            return value
        if cls is bytes:
            text = value.decode(errors="ignore")
            if text.encode() == value or self._mask(text) != text:
                return {"bytes": self._mask(text)}
        if not self._may_enter(value, depth) or (cls in _SIZED and len(value) > self._max_parts):
            return {"omitted": [cls.__qualname__, True, {}]}
        if isinstance(value, BaseException):
            return {"error": self.error(value, depth + 1)}
        if cls in _CONTAINERS.values():
            return {cls.__name__: [self._value(each, depth + 1) for each in value]}
        if cls is dict:
            return {"dict": [[self._value(part, depth + 1) for part in pair] for pair in value.items()]}
        with contextlib.suppress(Exception):  # The application's codecs can raise anything.
            plain, tag = Tagger(None).split(value)
            return {"tagged": [self._masked(plain), tag]}
        return {"omitted": [cls.__qualname__, _truth_of(value), _numbers_of(value)]}

    def _masked(self, plain: Any) -> Any:
        if isinstance(plain, dict):
            return {key: self._masked(item) for key, item in plain.items()}
        if isinstance(plain, list):
            return [self._masked(item) for item in plain]
        return self._mask(plain) if isinstance(plain, str) else plain


def _class_names(error: BaseException) -> list[list[str]]:
    names = ((cls.__module__, cls.__qualname__) for cls in type(error).__mro__ if issubclass(cls, BaseException))
    return list(map(list, dict.fromkeys(names)))


def text_of(error: BaseException) -> str:
    """Return an exception's text, even if its `__str__` fails."""
    try:
        return str(error)
    except Exception:
        return ""


def _truth_of(value: object) -> bool:
    try:
        return bool(value)
    except Exception:
        return True


def _numbers_of(value: object) -> Document:
    """Return an object's public numbers. Its texts are left out, because a request's texts can hold credentials."""
    return {
        name: {"tagged": list(Tagger(None).split(each))}
        for name, each in getattr(value, "__dict__", {}).items()
        if not name.startswith("_") and (type(each) in (int, float, bool) or isinstance(each, enum.IntEnum))
    }


def _attributes(error: BaseException) -> Iterator[tuple[str, Any]]:
    """Yield the instance's attributes, including slots and those of built-in classes, such as `OSError.filename`."""
    yield from vars(error).items()
    for cls in type(error).__mro__:
        for name, member in vars(cls).items():
            if name not in _UNREAD and isinstance(member, types.MemberDescriptorType):
                with contextlib.suppress(AttributeError):
                    value = member.__get__(error)
                    # A built-in class prints an unset member differently from None.
                    if value is not None or cls.__module__ != "builtins":
                        yield name, value


def _factory_of(error: BaseException) -> tuple[str, Any] | None:
    """Return the class method and arguments that rebuild an extension's exception, such as pydantic's."""
    with contextlib.suppress(Exception):
        reduced: Any = error.__reduce__()
        factory, arguments = reduced[:2]
        if isinstance(factory, types.BuiltinMethodType) and factory.__self__ is type(error):
            return factory.__name__, arguments
    return None


def _restore_error(found: Document) -> BaseException:
    cls = _class_of(found["classes"])
    error = _build(cls, found)
    if text_of(error) != found["text"]:  # The text depends on something that is not stored.
        with contextlib.suppress(TypeError):
            error = _build(_synthesize(found["classes"][0], [cls], __str__=lambda _: found["text"]), found)
    return error


def _build(cls: Any, found: Document) -> BaseException:
    fields = {name: _restore(value) for name, value in found["fields"].items()}
    error = _allocate(cls, found, fields)
    BaseException.__setattr__(error, "args", tuple(map(_restore, found["args"])))
    for name in "__cause__", "__context__":
        if link := found.get(name):
            BaseException.__setattr__(error, name, error.__cause__ if link == "cause" else _restore_error(link))
    for name, value in fields.items():
        if isinstance(getattr(type(error), name, None), types.MemberDescriptorType):
            with contextlib.suppress(AttributeError, TypeError):  # The constructor has set a read-only member.
                BaseException.__setattr__(error, name, value)
        else:
            vars(error)[name] = value
    return error


def _allocate(cls: Any, found: Document, fields: Document) -> BaseException:
    """Create an instance without calling `__init__`, whose parameters need not match the exception's `args`."""
    error: BaseException
    factory = found.get("factory")
    if factory and isinstance(getattr(cls, factory[0], None), types.BuiltinMethodType):
        with contextlib.suppress(Exception):
            error = getattr(cls, factory[0])(*_restore(factory[1]))
            return error
    arguments = (fields.get("message"), fields.get("exceptions")) if issubclass(cls, BaseExceptionGroup) else ()
    for candidate in cls.__mro__:
        native: Any = next(base for base in candidate.__mro__ if isinstance(base.__new__, types.BuiltinMethodType))
        with contextlib.suppress(TypeError, ValueError):
            if isinstance(error := native.__new__(candidate, *arguments), BaseException):
                return error
    return RuntimeError()


def _restore(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    ((kind, content),) = value.items()
    match kind:
        case "bytes":
            return content.encode()
        case "error":
            return _restore_error(content)
        case "dict":
            return {_restore(key): _restore(item) for key, item in content}
        case "omitted":
            return Omitted(content[0], content[1], {name: _restore(each) for name, each in content[2].items()})
        case "tagged":
            return _restore_tagged(*content)
    return _CONTAINERS[kind](map(_restore, content))


def _restore_tagged(plain: Any, tag: Any) -> Any:
    try:
        return Restorer(_ImportedClasses(), ANY_BUILTIN).join(plain, tag)
    except Exception:  # The class has changed or is not imported.
        return plain


class _ImportedClasses(dict[str, type]):
    """Finds dataclasses, models and named tuples in imported modules, because no annotation declares an exception."""

    def get(self, name: str, default: Any = None) -> Any:
        parts = name.split(".")
        candidates = (_imported(".".join(parts[:cut]), ".".join(parts[cut:])) for cut in range(1, len(parts)))
        return next(filter(None, candidates), default)

    def __contains__(self, name: object) -> bool:
        return self.get(str(name)) is not None


def _imported(module: str, name: str) -> type | None:
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        found = vars(found).get(part) if issubclass(type(found), type | types.ModuleType) else None
    return found if issubclass(type(found), type) else None


def _class_of(names: list[list[str]]) -> type:
    """Return the class for a method resolution order. A missing class is replaced by a class of the same name."""
    matches = [_classes_named(*name) for name in names]
    if len(matches[0]) == 1:
        return matches[0][0]
    known = [cls for classes in matches for cls in classes]
    bases = [cls for cls in known if not any(other is not cls and issubclass(other, cls) for other in known)]
    try:
        return _synthesize(names[0], bases or [Exception])
    except TypeError:
        return bases[0]


def _classes_named(module: str, name: str) -> list[type]:
    """Find an exception class. A function or a factory can have created several classes with that name."""
    if (cls := _imported(module, name)) and issubclass(cls, BaseException):
        return [cls]
    seen: dict[type, None] = {}
    unread: list[type] = [BaseException]
    while unread:
        if (cls := unread.pop()) not in seen and not _is_synthetic(cls):
            seen[cls] = None
            unread += type.__subclasses__(cls)
    return [cls for cls in seen if (cls.__module__, cls.__qualname__) == (module, name)]


def _synthesize(name: list[str], bases: list[type], **members: object) -> type:
    members |= {"__module__": name[0], "__qualname__": name[1], "_mwqueue_synthetic": True}
    return type(name[1].rpartition(".")[2], tuple(bases), members)


def _is_synthetic(cls: type) -> bool:
    return "_mwqueue_synthetic" in vars(cls)
