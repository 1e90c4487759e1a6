"""Conversion between a function's arguments and a task's payload."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._codec import RESULT_OF, annotations_of, decode, wire_bytes
from ._http import Document
from ._job import Job

HAS_RESULTS = "$has_results"
"""A key of the payload. It is present if the arguments contain placeholders for results."""

_PLAIN = (int, str, float, bool)


class Signature:
    """A function's parameters. The payload is an object with one field per argument."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._signature = inspect.signature(function)

    @functools.cached_property
    def hints(self) -> dict[str, Any]:
        """The annotations. They are resolved on first use, when the module is completely imported."""
        return annotations_of(self._function)

    def to_payload(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Document:
        """Return the payload of a call. Raises `TypeError` if the arguments do not fit the parameters."""
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._function.__qualname__}(): {error}") from None

    def from_payload(self, job: Job) -> inspect.BoundArguments:
        """Return a job's arguments, converted to the annotated types."""
        payload, parameters = job.payload, self._signature.parameters
        if isinstance(payload, dict) and HAS_RESULTS in payload:
            payload = {name: _fill(value, job) for name, value in payload.items() if name != HAS_RESULTS}
        bound = self._signature.bind_partial()
        for name, value in self._by_name(payload).items():
            if name not in parameters:
                raise TypeError(f"unexpected argument {name!r}")
            hint, kind = self.hints.get(name, Any), parameters[name].kind
            if kind is inspect.Parameter.VAR_POSITIONAL:
                bound.arguments[name] = tuple(decode(item, hint) for item in value)
            elif kind is inspect.Parameter.VAR_KEYWORD:
                bound.arguments[name] = {key: decode(item, hint) for key, item in dict(value).items()}
            else:
                bound.arguments[name] = decode(value, hint)
        bound.apply_defaults()
        if missing := [name for name in parameters if name not in bound.arguments]:
            raise TypeError(f"missing argument {missing[0]!r}")
        return bound

    def _by_name(self, payload: Any) -> Document:
        """Accept a bare value as the first argument, because fan-outs and other languages send those."""
        parameters = self._signature.parameters
        first = next(iter(parameters.values()), None)
        if first is None:
            return payload if isinstance(payload, dict) else {}
        is_optional = first.default is not first.empty or first.kind in (first.VAR_POSITIONAL, first.VAR_KEYWORD)
        if is_optional and payload is None:
            return {}
        if isinstance(payload, dict):
            has_names = payload.keys() <= parameters.keys() and (is_optional or first.name in payload)
            if has_names or first.name in payload or self.hints.get(first.name) in _PLAIN:
                return payload
        return {first.name: [payload] if first.kind is first.VAR_POSITIONAL else payload}


def _fill(value: Any, job: Job) -> Any:
    if isinstance(value, list):
        return [_fill(item, job) for item in value]
    if not isinstance(value, dict):
        return value
    if RESULT_OF in value:
        step, kind = value[RESULT_OF]
        if kind == "text":
            return wire_bytes(job._dependency(step).get("result")).decode(errors="surrogateescape")
        result = job.result_of(step)
        return [] if result is None and kind == "array" else result
    return {key: _fill(item, job) for key, item in value.items()}
