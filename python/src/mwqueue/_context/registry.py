"""Registration of handlers. A name belongs to one function, until the code that has defined it is loaded again.

An application factory can also create further instances of a task, typically in a test. Workers have only the
instance that owns the name, so each submit checks its instance. The inline mode can run any instance.

A submit to a cluster fails if the two instances have captured unequal values. If the values are equal, or are
objects of one class without equality, such as two Flask applications, the worker runs its own instance, and the first
submit logs a warning. A worker does not start if its imports create two instances of a task.
"""

from __future__ import annotations

import copy
import inspect
import itertools
import logging
import os
from collections.abc import Callable
from types import FrameType, FunctionType
from typing import Any

from .._base.http import Document
from .captures import are_interchangeable
from .job import Handler, handlers

_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep
_REMEDY = "give each function its own name, or use @mwqueue.task(handler=...); a decorator needs functools.wraps"

_log = logging.getLogger("mwqueue")
_numbers = itertools.count(1)


class Definition:
    """A function's claim to a handler name. It records which run of which code has made the claim."""

    def __init__(self, name: str, function: Callable[..., Any], handler: Handler, is_checked: bool) -> None:
        self._name, self._function, self._handler, self._origin = name, function, handler, handler.origin
        self._is_checked = is_checked
        frames = _application_frames()
        self._position = f"{frames[-1].f_code.co_filename}:{frames[-1].f_lineno}"
        self._load = frames[-1]
        self._successor: Definition | None = None
        self._is_extra = False  # whether this is a further instance, which has never owned the name
        self._extra: Definition | None = None  # a further instance; one that differs, if there is any
        self._alias = ""
        self._has_warned = False

    def name_for_submit(self, is_inline: bool) -> str:
        """Return the handler name that runs this function. Raise `ValueError` if a submit would run another one."""
        if not self._is_extra and not self._is_replaced():
            return self._name
        owner = _definitions[self._name]
        if is_inline and _code_of(self._function) is _code_of(owner._function):
            self._alias = self._alias or f"{self._name}-{next(_numbers)}"
            handlers[self._alias] = self._handler
            return self._alias
        if _differ(self._function, owner._function):
            position = owner._position
            raise ValueError(f"the handler name {self._name!r} was taken by another function at {position}; {_REMEDY}")
        if not self._has_warned:
            self._has_warned = True
            message = "%s was created at %s and at %s; a worker runs its own instance, which captures other objects"
            _log.warning(message, self._name, owner._position, self._position)
        return self._name

    def _is_replaced(self) -> bool:
        if not self._successor:
            return False
        # After a module is loaded again, the earlier version of a top-level function stands for the new version.
        return "<" in self._origin or not _is_top_level(self._load) or self._successor._load is self._load

    def _conflicting_extra(self) -> Definition | None:
        """Return a further instance that has captured other values, if there is one."""
        return self._extra if self._extra and _differ(self._extra._function, self._function) else None

    def _may_accompany(self, owner: Definition) -> bool:
        """Report whether this is a further instance of the owner's code, so that the check can wait for a submit."""
        is_same_code = self._origin == owner._origin and _code_of(self._function) is _code_of(owner._function)
        if not (is_same_code and self._is_checked and owner._is_checked):
            return False
        is_same_load, is_import = self._load is owner._load, _is_import(self._load)
        if is_same_load and is_import:
            return False
        return not (is_same_load or is_import) or are_interchangeable(
            self._function, owner._function, is_complete=False
        )

    def _may_replace(self, earlier: Definition) -> bool:
        if self._origin != earlier._origin:
            return False
        if self._load is earlier._load:
            # A module can override a function with a second def. The first def cannot be submitted afterward.
            is_other_def = _code_of(self._function) is not _code_of(earlier._function)
            return is_other_def and "<" not in self._origin and self._is_checked and earlier._is_checked
        if not _is_import(earlier._load):
            return True
        if not _is_top_level(self._load) and self._may_accompany(earlier):
            return False  # A call of the module's factory does not load the module again.
        # The file identifies a module that also runs as a script.
        new, old = self._load.f_globals, earlier._load.f_globals
        return new.get("__name__") == old.get("__name__") or new.get("__file__", "") == old.get("__file__")


class HandlerName(str):
    """A handler name in a request that has not been submitted. It keeps the definition for `resolve_names`."""

    definition: Definition

    @classmethod
    def of(cls, definition: Definition) -> HandlerName:
        """Return the name that stands for a definition."""
        name = cls(definition._name)
        name.definition = definition
        return name

    def __deepcopy__(self, memo: object) -> HandlerName:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        """Another process has only the instance that owns the name."""
        return str, (self.definition.name_for_submit(False),)


def resolve_names(request: Document, is_inline: bool) -> Document:
    """Return a task or workflow request with the handler names for the client that submits it."""
    resolved = copy.copy(request)  # It keeps the class of the request.
    for field in "handler", "on-failure-handler":
        if isinstance(name := request.get(field), HandlerName):
            resolved[field] = name.definition.name_for_submit(is_inline)
    if "tasks" in request:
        resolved["tasks"] = {step: resolve_names(task, is_inline) for step, task in request["tasks"].items()}
    return resolved


_definitions: dict[str, Definition] = {}


def register(name: str, function: Callable[..., Any], handler: Handler, *, is_checked: bool = False) -> Definition:
    """Register the handler of a function. Raise `ValueError` if the name belongs to another function.

    `is_checked` means that the caller puts a `HandlerName` in its requests.
    """
    definition, earlier = Definition(name, function, handler, is_checked), _definitions.get(name)
    if earlier and name in handlers:
        if _is_same(function, earlier._function):
            if not _is_import(earlier._load):
                earlier._load = definition._load
            earlier._is_checked &= is_checked
            definition = earlier
        elif definition._may_replace(earlier):
            earlier._successor = definition
        elif definition._may_accompany(earlier):
            definition._is_extra, earlier._extra = True, earlier._conflicting_extra() or definition
            return definition
        else:
            owner = f"{earlier._origin} at {earlier._position}"
            raise ValueError(f"the handler name {name!r} is already used by {owner}; {_REMEDY}")
    _definitions[name], handlers[name] = definition, handler
    return definition


def check_one_instance_per_name() -> None:
    """Raise `ValueError` if a task has instances that differ. A worker cannot determine which one a call means."""
    for name, owner in _definitions.items():
        if extra := owner._conflicting_extra():
            positions = f"{owner._position} and at {extra._position}"
            raise ValueError(f"the handler name {name!r} is used at {positions}; {_REMEDY}")


def _application_frames() -> list[FrameType]:
    """Return the callers, up to the frame whose next run counts as loading the code again.

    During an import, that frame is the module's. A main program, such as a test runner or a notebook, lives longer
    than its definitions, so the frame is the test, the application factory or the cell that has made the call.
    """
    frames, frame = [], inspect.currentframe()
    while frame:
        if not frame.f_code.co_filename.startswith(_PACKAGE):
            frames.append(frame)
            if _is_top_level(frame):
                break
        frame = frame.f_back
    if _is_import(frames[-1]):
        return frames
    last = max(n for n, each in enumerate(frames) if each.f_globals is frames[0].f_globals)
    return frames if last == len(frames) - 2 and _is_top_level(frames[-1]) else frames[: last + 1]


def _is_top_level(frame: FrameType) -> bool:
    return frame.f_code.co_name == "<module>"


def _is_import(frame: FrameType) -> bool:
    """Only imported modules have a spec. A main program can have any name, as in a worker of pytest-xdist."""
    is_main = frame.f_globals.get("__name__") in ("__main__", "__mp_main__")
    return _is_top_level(frame) and not is_main and frame.f_globals.get("__spec__") is not None


def _code_of(function: Callable[..., Any]) -> object:
    return getattr(inspect.unwrap(function), "__code__", None)


def _is_same(first: object, second: object) -> bool:
    """Report whether two functions have the same code and have captured the same objects."""
    if not (isinstance(first, FunctionType) and isinstance(second, FunctionType)):
        return first == second
    if first is second:
        return True
    if first.__code__ is not second.__code__ or first.__globals__ is not second.__globals__:
        return False
    try:
        return all(a is b for a, b in zip(_captured(first), _captured(second), strict=True))
    except ValueError:  # A captured variable has no value yet.
        return False


def _differ(first: Callable[..., Any], second: Callable[..., Any]) -> bool:
    return _code_of(first) is not _code_of(second) or not are_interchangeable(first, second)


def _captured(function: FunctionType) -> list[object]:
    cells = [cell.cell_contents for cell in function.__closure__ or ()]
    return [*cells, *(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
