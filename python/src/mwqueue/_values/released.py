"""What exists only for the programs, processes and stored data of mwqueue 1.1 and 1.2.

Those releases convert Python values to their annotations, and omit a result's tags after a trial decoding.
`MW_PYTHON_CALLS` selects their behavior. With `tagged`, no value is converted, and the only trial is for a payload
that an idempotency key identifies.

    Mode      Conversions   Results
    not set   yes           plain JSON if the return annotation restores them
    exact     no            plain JSON if the return annotation restores them
    tagged    no            tagged, unless JSON preserves them
    plain     yes           plain JSON; calls outside workflows have no envelope, so annotations convert them

There are two conversions, each with a RuntimeWarning. The JSON form of an annotated type is converted, such as a
string for a `date`. An undeclared dataclass or collection arrives as plain JSON, unless the annotation names another
dataclass or model. A step's output is converted in every mode.

To omit a result's tags, the worker constructs the result once more, and each reader constructs it too. If a validator
later rejects the stored result, the reader gets the stored fields and a RuntimeWarning.

The payload of a child task, or of a call with an idempotency key, identifies the call. Except with `tagged`, it
therefore equals the payload of mwqueue 1.2 and has no `defaults`, so a worker drops only the fields of a model that
were never set. A worker with mwqueue 1.2 drops no field. A `tagged` submit still matches a key or a child that was
stored without `defaults`, but another mode cannot repeat a key that was stored with them.

Workers with mwqueue 1.1 ignore the envelope. If that could change the call, the payload has the field `$requires`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import inspect
import json
import os
import re
import typing
from collections.abc import Callable, Sequence
from typing import Any

from .._base.http import Document
from .._base.warnings import warn
from .classes import codec_for, codecs, declared_by, field_types, from_state
from .codec import (
    UNCONVERTED,
    PlainDecoder,
    accepts_object,
    decode,
    encode,
    expect,
    from_json_form,
    to_json,
    unsupported,
)
from .envelope import ENVELOPE, FAN_OUT, RESULT_OF, envelope_of
from .libraries import is_model, is_numpy_scalar, is_pandas_time
from .tags import Tagged, Tagger

REQUIRES = "$requires"
GUARD = {REQUIRES: {RESULT_OF: ["mwqueue>=1.2 on the worker", "json"]}}
"""A field that makes mwqueue 1.1 fail the attempt, because it looks like the result of an unknown step."""

_RESULT_OF_KEY = re.compile("[{,]" + re.escape(encode(RESULT_OF)) + ":")
_MODE = "MW_PYTHON_CALLS"


def call_mode() -> str:
    """Return "exact", "tagged", "plain" or, for the default, an empty string."""
    if (mode := os.environ.get(_MODE, "")) not in ("", "exact", "tagged", "plain"):
        raise ValueError(f"{_MODE} must be tagged, exact or plain, not {mode!r}")
    return mode


def _converts() -> bool:
    return call_mode() in ("", "plain")


def split_argument(tagger: Tagger, value: Any, hint: Any, subject: str, is_compared: bool) -> tuple[Tagged, bool]:
    """Return an argument's JSON and tag, and whether mwqueue 1.1 could read a different value.

    `is_compared` means that the payload identifies the call, so that it must equal the payload of mwqueue 1.2.
    """
    if call_mode() == "tagged" and not is_compared:
        tagged = tagger.split(value)
        return tagged, tagged[1] is not None or hint not in UNCONVERTED or _needs_envelope(tagger, tagged)
    try:
        tagged = tagger.split(value)
    except TypeError as error:
        tagged = tagger.split(_through_json(value, hint, error))
    else:
        if _is_readable(tagger, tagged, hint, is_compared):
            return tagged, False
        if (converted := to_annotated(value, hint, subject)) is value:
            return tagged, True
        tagged = tagger.split(converted)
    return tagged, not _is_readable(tagger, tagged, hint, is_compared)


def _is_readable(tagger: Tagger, tagged: Tagged, hint: Any, is_compared: bool) -> bool:
    if not is_compared and any(map(_has_constructor, set(map(type, tagger.objects)))):
        return False
    return not _needs_envelope(tagger, tagged) and _is_implied(tagger, tagged, hint)


def _needs_envelope(tagger: Tagger, tagged: Tagged) -> bool:
    """Report whether mwqueue 1.1 cannot read a value with any annotation."""
    has_class = any(cls in codecs or is_model(cls) for cls in set(map(type, tagger.objects)))
    return has_class or _has_pandas_tag(tagger) or bool(_RESULT_OF_KEY.search(encode(tagged)))


def _has_pandas_tag(tagger: Tagger) -> bool:
    """A naive `Timestamp` without nanoseconds has the tag of an ordinary class."""
    times = (each for each in tagger.objects if is_pandas_time(type(each)) and type(each) not in codecs)
    return any(getattr(each, "tzinfo", True) is not None or each.nanosecond != 0 for each in times)


def _has_constructor(cls: Any) -> bool:
    """Report whether converting plain JSON to a class runs the application's code, such as a validator."""
    if not dataclasses.is_dataclass(cls):
        return cls in codecs or is_model(cls)
    source = getattr(getattr(cls.__init__, "__code__", None), "co_filename", "")  # type: ignore[misc]
    return cls in codecs or hasattr(cls, "__post_init__") or source != "<string>"


def can_omit_tags(tagger: Tagger, tagged: Tagged, hint: Any) -> bool:
    """Report whether a result stays plain JSON as in mwqueue 1.2, because its reader's conversion restores it."""
    return call_mode() != "tagged" and not _has_pandas_tag(tagger) and _is_implied(tagger, tagged, hint)


def _is_implied(tagger: Tagger, tagged: Tagged, hint: Any) -> bool:
    """Report whether an annotation restores a value exactly, without its tag."""
    if hint in UNCONVERTED:
        return tagged[1] is None
    count = len(tagger.objects)
    try:
        restored = decode(json.loads(encode(tagged[0])), hint)
        return encode(tagger.split(restored)) == encode(tagged)
    except Exception:  # The application's constructors can raise anything.
        return False
    finally:
        del tagger.objects[count:]  # The trial's objects are not part of the value.


def decode_stored(value: Any, hint: Any) -> Any:
    """Decode a result without tags. Its class accepted it when it was stored, but may reject it today."""
    try:
        return decode(value, hint)
    except Exception as error:
        with contextlib.suppress(TypeError, ValueError, ArithmeticError):
            rebuilt = _UnvalidatedDecoder().decode(value, hint)
            warn("invalid_result", f"a stored result is returned although its class rejects it: {error}")
            return rebuilt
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


def to_annotated(value: Any, hint: Any, subject: str) -> Any:
    """Apply `from_json_form` with a warning, if the mode allows it."""
    if not _converts() or (converted := from_json_form(value, hint)) is value:
        return value
    message = f"{subject} is converted to {inspect.formatannotation(hint)}; use that type, or correct the annotation"
    warn("converted_value", message)
    return converted


def allow_json_form(error: TypeError, hint: Any) -> None:
    """Warn that an undeclared class loses its type. Raise `error` if the annotation would give it another class."""
    classes = declared_by([hint]).values()
    if not _converts() or any(dataclasses.is_dataclass(c) or is_model(c) or c in codecs for c in classes):
        raise error
    warn("lost_class", f"a value arrives in its JSON form: {error}")


def _through_json(value: Any, hint: Any, error: TypeError) -> Any:
    """Return what mwqueue 1.1 delivers for a value of an undeclared class, or raise `error`."""
    with contextlib.suppress(TypeError, ValueError, ArithmeticError):
        converted = decode(json.loads(json.dumps(value, default=_released_json, allow_nan=False)), hint)
        allow_json_form(error, hint)
        return converted
    raise error


def _released_json(value: Any) -> object:
    if type(value) in codecs or is_model(type(value)) or is_numpy_scalar(value):
        raise unsupported(value)
    return to_json(value)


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


def records_defaults(is_compared: bool) -> bool:
    """Report whether a payload lists its default fields. mwqueue 1.2 could not repeat such a call with its key."""
    return not is_compared or call_mode() == "tagged"


def without_defaults(request: Document) -> Document:
    """Return a task or workflow request as mwqueue 1.2 would have built it."""
    if "tasks" in request:
        return {**request, "tasks": {name: without_defaults(step) for name, step in request["tasks"].items()}}
    if "values" in request:
        return {**request, "values": [_without_default_fields(value) for value in request["values"]]}
    return {**request, "run": _without_default_fields(request["run"])} if "run" in request else request


def _without_default_fields(payload: Any) -> Any:
    envelope = envelope_of(payload)
    if envelope is None or "defaults" not in envelope:
        return payload
    return {**payload, ENVELOPE: {name: value for name, value in envelope.items() if name != "defaults"}}
