"""The calls and results that releases up to 1.6 have stored, in any mode of their variable MW_PYTHON_CALLS.

    Mode      Calls                                               Results
    tagged    as in this release                                  tagged, unless JSON preserves them
    exact     no `defaults` with a key or in a child              plain JSON if the return annotation restores them
    not set   as `exact`, and converted to their annotations      as `exact`
    plain     no envelope outside workflows                       plain JSON

A payload describes itself, so a worker runs all of them alike. An idempotency key has a digest of the payload, which
includes the field `$requires`, so new payloads keep that field, although no supported worker needs it.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import json
import os
import re
import typing
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .._base.http import Document
from .classes import codec_for, codecs, declared_by, field_types, from_state
from .codec import UNCONVERTED, PlainDecoder, accepts_object, decode, encode, expect, from_json_form
from .envelope import ENVELOPE, FAN_OUT, RESULT_OF, envelope_of
from .libraries import is_model, is_pandas_time
from .tags import Tagged, Tagger

REQUIRES = "$requires"
GUARD = {REQUIRES: {RESULT_OF: ["mwqueue>=1.2 on the worker", "json"]}}
"""A field that makes mwqueue 1.1 fail the attempt, because it looks like the result of an unknown step."""

FieldHint = Callable[[str, str], Any]
"""Returns the annotation for a handler's name and a field of its payload."""

_RESULT_OF_KEY = re.compile("[{,]" + re.escape(encode(RESULT_OF)) + ":")


def reject_removed_mode() -> None:
    """Raise `ValueError` if the environment asks for calls without tags."""
    if (mode := os.environ.get("MW_PYTHON_CALLS", "")) not in ("", "tagged"):
        raise ValueError(
            f"MW_PYTHON_CALLS={mode} is removed, because arguments and results always keep their types; "
            "unset the variable, and pass and return values of the annotated types"
        )


def needs_guard(tagger: Tagger, tagged: Tagged, hint: Any, is_compared: bool) -> bool:
    """Report whether an argument adds `GUARD` to its payload, because mwqueue 1.1 could read a different value.

    `is_compared` means that the payload identifies a child or a call with a key. Those need the exact answer.
    """
    if _needs_envelope(tagger, tagged):
        return True
    if hint in UNCONVERTED:
        return tagged[1] is not None
    return not (is_compared and is_implied(tagger, tagged, hint))


def _needs_envelope(tagger: Tagger, tagged: Tagged) -> bool:
    """Report whether mwqueue 1.1 cannot read a value with any annotation."""
    has_class = any(cls in codecs or is_model(cls) for cls in set(map(type, tagger.objects)))
    return has_class or _has_pandas_tag(tagger) or bool(_RESULT_OF_KEY.search(encode(tagged)))


def _has_pandas_tag(tagger: Tagger) -> bool:
    """A naive `Timestamp` without nanoseconds has the tag of an ordinary class."""
    times = (each for each in tagger.objects if is_pandas_time(type(each)) and type(each) not in codecs)
    return any(getattr(each, "tzinfo", True) is not None or each.nanosecond != 0 for each in times)


def is_implied(tagger: Tagger, tagged: Tagged, hint: Any) -> bool:
    """Report whether an annotation restores a value exactly, without its tag."""
    count = len(tagger.objects)
    try:
        restored = decode(json.loads(encode(tagged[0])), hint)
        return encode(tagger.split(restored)) == encode(tagged)
    except Exception:  # The application's constructors can raise anything.
        return False
    finally:
        del tagger.objects[count:]  # The trial's objects are not part of the value.


def decode_stored(value: Any, hint: Any) -> Any:
    """Decode a result without tags. Like a tagged result, it keeps its fields if a validator rejects them today."""
    try:
        return decode(value, hint)
    except Exception:
        with contextlib.suppress(TypeError, ValueError, ArithmeticError):
            return _UnvalidatedDecoder().decode(value, hint)
        raise


class _UnvalidatedDecoder(PlainDecoder):
    """Builds dataclasses and models from their fields, without running their constructors."""

    def decode(self, value: Any, hint: Any) -> Any:
        if typing.get_origin(hint) is typing.Annotated:
            return self.decode(value, typing.get_args(hint)[0])
        if value is not None and hint in (int, str, float, bool):
            expect(value, (int, float) if hint is float else hint, hint)
        return super().decode(value, hint)

    def _object(self, value: Any, cls: Any) -> Any:
        if is_model(cls):
            hints = {name: field.annotation for name, field in cls.model_fields.items()}
        elif all(field.init for field in dataclasses.fields(cls)):
            hints = {field.name: field_types(cls).get(field.name, Any) for field in dataclasses.fields(cls)}
        else:
            raise TypeError(f"only the constructor of {cls.__qualname__} can compute its other fields")
        given = expect(value, dict, cls)
        fields = {name: self.decode(given[name], hint) for name, hint in hints.items() if name in given}
        return from_state(cls, given | fields, {})

    def _collection(self, value: Any, origin: Any, parameters: tuple[Any, ...]) -> Any:
        if not issubclass(origin, tuple) and (codec := codec_for(origin)):
            return codec.decode(value)
        return super()._collection(value, origin, parameters)

    def _union(self, value: Any, members: tuple[Any, ...]) -> Any:
        if type(value) not in members and sum(map(accepts_object, members)) > 1:
            raise TypeError(f"only validation can choose among {members}")
        return super()._union(value, members)


def accepts_json_form(hint: Any) -> bool:
    """Report whether a stored result of an undeclared class can be read as plain JSON without getting another class."""
    return not any(dataclasses.is_dataclass(c) or is_model(c) or c in codecs for c in declared_by([hint]).values())


def is_called_differently(bound: inspect.BoundArguments, positional_count: int, keywords: Sequence[str]) -> bool:
    """Report whether mwqueue 1.1 would pass other arguments to a decorator than the caller has passed."""
    bound.apply_defaults()
    is_complete = len(bound.arguments) == len(bound.signature.parameters)
    return not (is_complete and len(bound.args) == positional_count and list(bound.kwargs) == keywords)


def fill_placeholders(value: Any, resolve: Callable[[Document], Any]) -> Any:
    """Replace the outputs of steps in an argument from mwqueue 1.1, which has no tags to locate them."""
    if isinstance(value, list):
        return [fill_placeholders(item, resolve) for item in value]
    if not isinstance(value, dict):
        return value
    if RESULT_OF in value:
        return resolve(value)
    return {key: fill_placeholders(item, resolve) for key, item in value.items()}


def without_envelope(payload: Any) -> Any:
    """Return a payload as mwqueue 1.1 would have sent it."""
    if (envelope := envelope_of(payload)) is None:
        return payload
    fields = {name: value for name, value in payload.items() if name not in (ENVELOPE, REQUIRES)}
    return {**fields, ENVELOPE: True} if "outputs" in envelope else fields


def without_envelopes(request: Document) -> Document:
    """Return a task or workflow request as mwqueue 1.1 would have built it."""
    if "tasks" in request:
        return {**request, "tasks": {name: without_envelopes(step) for name, step in request["tasks"].items()}}
    if "values" in request:
        return {**request, "values": [without_envelope(value) for value in request["values"]]}
    if "each-from" in request:
        env = {name: value for name, value in request.get("env", {}).items() if name != FAN_OUT}
        return {**request, "env": env} if env else {name: value for name, value in request.items() if name != "env"}
    return {**request, "run": without_envelope(request.get("run"))}


def without_defaults(request: Document) -> Document:
    """Return a task or workflow request whose payloads do not list their default fields."""
    return _with_payloads(request, lambda _, payload: _with_envelope(payload, defaults=None))


def equivalent_forms(request: Document) -> Iterator[Document]:
    """Yield the requests of the other modes that run exactly like this request."""
    for form in request, without_defaults(request):
        yield form
        yield _with_payloads(form, _without_guard)


def converted_forms(request: Document, field_hint: FieldHint) -> Iterator[Document]:
    """Yield the requests in which other modes have changed types. They may only be sent to find an existing task."""
    yield without_envelopes(request)
    request = without_defaults(request)
    yield from equivalent_forms(_with_payloads(request, functools.partial(_converted, field_hint)))
    for field in _fields_with_classes(request):  # The default mode has sent an undeclared class as plain JSON.
        yield from equivalent_forms(_with_payloads(request, functools.partial(_without_tag, field)))


def _fields_with_classes(request: Document) -> set[str]:
    if "tasks" in request:
        return set[str]().union(*map(_fields_with_classes, request["tasks"].values()))
    envelopes = filter(None, map(envelope_of, request.get("values") or [request.get("run")]))
    return {name for each in envelopes for name, tag in each.get("types", {}).items() if '["class",' in encode(tag)}


def _with_payloads(request: Document, change: Callable[[str, Document], Document]) -> Document:
    """Apply a function to the handler's name and each payload that has an envelope."""

    def changed(payload: Any) -> Any:
        return payload if envelope_of(payload) is None else change(request.get("handler", ""), payload)

    if "tasks" in request:
        return {**request, "tasks": {name: _with_payloads(step, change) for name, step in request["tasks"].items()}}
    if "values" in request:
        return {**request, "values": [changed(value) for value in request["values"]]}
    return {**request, "run": changed(request["run"])} if "run" in request else request


def _with_envelope(payload: Document, **fields: Any) -> Document:
    """Replace fields of a payload's envelope. None removes a field."""
    return {
        **payload,
        ENVELOPE: {name: item for name, item in (payload[ENVELOPE] | fields).items() if item is not None},
    }


def _without_guard(_: str, payload: Document) -> Document:
    return {name: value for name, value in payload.items() if name != REQUIRES}


def _without_tag(field: str, _: str, payload: Document) -> Document:
    types = {name: tag for name, tag in payload[ENVELOPE].get("types", {}).items() if name != field}
    return _with_envelope(payload, types=types or None)


def _converted(field_hint: FieldHint, handler: str, payload: Document) -> Document:
    """The default mode has converted the JSON form of an annotated type, such as a string for a `date`."""
    fields, types = dict(payload), {}
    for name, value in payload.items():
        tag = payload[ENVELOPE].get("types", {}).get(name)
        if tag is None and (converted := from_json_form(value, field_hint(handler, name))) is not value:
            with contextlib.suppress(TypeError):
                fields[name], tag = Tagger(None).split(converted)
        if tag:
            types[name] = tag
    return _with_envelope(fields, types=types or None)
