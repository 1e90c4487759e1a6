"""Conversion between a function's arguments and a task's payload."""

from __future__ import annotations

import contextlib
import functools
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter
from types import GenericAlias
from typing import Any

from .._base.errors import IncompatibleCall
from .._base.http import Document
from .._context.job import Job, current_job
from .._context.parent import running_parent
from .._replay.declared.journal import recording
from .._values.classes import Classes, annotations_of, declared_by, is_default
from .._values.codec import UNCONVERTED, accepts_object, decode, from_json_form, wire_bytes
from .._values.defaults import Payload, class_names, without_default_fields
from .._values.envelope import ENVELOPE, FAN_OUT, RESULT_OF, VERSION, check_version, envelope_of, is_tagged
from .._values.released import GUARD, fill_placeholders, is_called_differently, needs_guard, reject_removed_mode
from .._values.results import PLAIN, encode_result, needs_restoring, restore_result
from .._values.tags import Restorer, Tagger, defaults_of, is_simple

Arguments = tuple[Sequence[Any], Mapping[str, Any]]
Placeholder = Callable[[str, object], Any]
"""Given a field's name and an object in it, returns the JSON for a step's output, and None for other objects."""

_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def _signature_of(function: Callable[..., Any], **options: Any) -> inspect.Signature:
    if sys.version_info >= (3, 14):
        import annotationlib

        options["annotation_format"] = annotationlib.Format.FORWARDREF
    return inspect.signature(function, **options)


class Signature:
    """A function's parameters. A payload has one field per argument, and an envelope that describes the call."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._signature = self._outermost = _signature_of(function)
        self._parameters = self._signature.parameters
        by_kind = {parameter.kind: name for name, parameter in self._parameters.items()}
        self._more_args, self._more_kwargs = map(by_kind.get, _VARIADIC)
        # A decorator can add and remove arguments, so only its own parameters are binding.
        self._is_decorated = hasattr(function, "__wrapped__")
        if self._is_decorated:
            with contextlib.suppress(ValueError):  # Decorators that are written in C have no signature.
                self._outermost = _signature_of(function, follow_wrapped=False)

    @functools.cached_property
    def hints(self) -> dict[str, Any]:
        """The annotations. They are resolved on first use, when the module is completely imported."""
        return annotations_of(self._function)

    @functools.cached_property
    def classes(self) -> Classes:
        """The classes that the function declares in its annotations and default values."""
        return declared_by([*self.hints.values(), *(type(each.default) for each in self._parameters.values())])

    @property
    def first_hint(self) -> Any:
        """The annotation of the first parameter."""
        return self.hints.get(next(iter(self._parameters), ""), Any)

    def field_hint(self, name: str) -> Any:
        """Return the annotation of a payload's field."""
        hint = self.hints.get(name, Any)
        if name == self._more_args:
            return GenericAlias(list, hint)
        return GenericAlias(dict, (str, hint)) if name == self._more_kwargs else hint

    def to_payload(
        self,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        placeholder: Placeholder | None = None,
        *,
        keyed: bool = False,
        has_key: bool = False,
    ) -> Document:
        """Return the payload of a call. Raises `TypeError` if the call could not arrive as it was made.

        `keyed` makes the payload independent of how the arguments are passed. `has_key` means that an idempotency key
        covers the call, so that its payload must be the same in every release. The same holds for a child task.
        """
        reject_removed_mode()
        try:
            fields, envelope, is_guarded = self._bind(args, kwargs, keyed)
            significant = self._significant(fields) if recording() else None
            objects, is_compared = [], has_key or running_parent.get() is not None
            for name, value in fields.items():
                hint = self.field_hint(name)
                if hint in UNCONVERTED and is_simple(value):
                    continue
                tagger = Tagger(self.classes, functools.partial(placeholder, name) if placeholder else None)
                fields[name], tag = tagged = tagger.split(value)
                objects += tagger.objects
                if significant and name in significant:
                    significant[name] = without_default_fields(fields[name], tagger.sources)
                if tag:
                    envelope.setdefault("types", {})[name] = tag
                is_guarded = is_guarded or needs_guard(tagger, tagged, hint, is_compared)
        except TypeError as error:
            raise TypeError(f"{self._function.__qualname__}(): {error}") from None
        except RecursionError:
            raise ValueError(f"{self._function.__qualname__}(): an argument is circular or nested too deeply") from None
        if objects and (defaults := defaults_of(objects)):
            envelope["defaults"] = defaults
        fields[ENVELOPE] = envelope
        payload = fields | GUARD if is_guarded else fields
        return payload if significant is None else Payload(payload, significant)

    def _significant(self, fields: Document) -> Document:
        """Return the arguments that differ from the defaults of their parameters, and their classes."""
        defaults = {name: parameter.default for name, parameter in self._parameters.items()}
        given = {
            name: value for name, value in fields.items() if not is_default(value, defaults.get(name, Parameter.empty))
        }
        return given | {"$classes": classes} if (classes := class_names(given)) else given

    def next_payload(self, job: Job, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Document:
        """Return the payload of a job's next run, which keeps the result format that the caller has asked for."""
        payload, first = self.to_payload(args, kwargs), envelope_of(job._job.get("payload"))
        if envelope := envelope_of(payload):
            envelope["result"] = [PLAIN] if first is None else first.get("result", [])
        return payload

    def _bind(self, args: Sequence[Any], kwargs: Mapping[str, Any], keyed: bool) -> tuple[Document, Document, bool]:
        """Return the fields, the envelope, and whether mwqueue 1.1 would make a different call."""
        bound, envelope = self._outermost.bind(*args, **kwargs), dict[str, Any](mwqueue=VERSION)
        if self._is_decorated:
            try:
                bound = self._signature.bind_partial(*args, **kwargs)
            except TypeError:
                envelope |= {"*": "$args", "**": "$kwargs", "kwargs": list(kwargs)}
                return {"$args": list(args), "$kwargs": dict(kwargs)}, envelope, True
        fields = dict(bound.arguments)
        names = [name for name in fields if name not in (self._more_args, self._more_kwargs)]
        positional, keywords = names[: len(args)], list(kwargs)
        if self._more_args and self._more_args in fields:
            envelope["*"], fields[self._more_args] = self._more_args, list(fields[self._more_args])
            positional = names[: len(args) - len(fields[self._more_args])]
        elif keyed and not self._is_decorated:  # f(1) and f(a=1) are the same call for an idempotency key.
            positional = [name for name in names if self._parameters[name].kind is Parameter.POSITIONAL_ONLY]
            keywords = [*names[len(positional) :], *fields.get(self._more_kwargs or "", ())]
        if self._more_kwargs in fields:
            envelope["**"] = self._more_kwargs
        if positional:
            envelope["args"] = positional
        if keywords:
            envelope["kwargs"] = keywords
        return fields, envelope, self._is_decorated and is_called_differently(bound, len(args), keywords)

    def from_payload(self, job: Job) -> Arguments:
        """Return a job's arguments. Raises `IncompatibleCall` if another version of the code may accept them."""
        is_item = FAN_OUT in job._job.get("env", ())
        envelope = None if is_item else envelope_of(job._job.get("payload"))
        try:
            if envelope is not None:
                args, kwargs = self._from_envelope(envelope, job)
            else:
                args, kwargs = self._from_item(job._job.get("payload")) if is_item else self._from_plain(job)
            self._outermost.bind(*args, **kwargs)
            if self._is_decorated and "$args" not in (envelope or {}).values():
                self._signature.bind_partial(*args, **kwargs)
        except Exception as error:
            raise IncompatibleCall(f"invalid arguments for {job.handler}: {error}") from error
        return args, kwargs

    def _from_envelope(self, envelope: Document, job: Job) -> Arguments:
        check_version(envelope.get("mwqueue"))
        fields = dict(job.payload)
        for name, tag in envelope.get("types", {}).items():
            fields[name] = self._restore_field(name, tag, job, envelope.get("defaults", {}))
        more_args, more_kwargs = fields.get(envelope.get("*"), ()), fields.get(envelope.get("**"), {})
        args = [*(fields[name] for name in envelope.get("args", ())), *more_args]
        return args, {
            name: (more_kwargs if name in more_kwargs else fields)[name] for name in envelope.get("kwargs", ())
        }

    def _restore_field(self, name: str, tag: Any, job: Job, defaults: Document) -> Any:
        hint = self.field_hint(name)
        outputs = _Outputs(job, self.classes, hint)
        value = Restorer(self.classes, hint, outputs.resolve, defaults).join(job.payload[name], tag)
        if outputs.has_plain:
            return decode(value, hint)
        return from_json_form(value, hint) if outputs.has_any else value

    def _from_item(self, item: Any) -> Arguments:
        """An item is the first argument, unless the signature shows that its fields are the arguments."""
        match item:
            case {"value": dict(fields), "type": ["class", _, tag, *_]} if is_tagged(item):
                if not self._accepts_whole(fields):  # The function needs only the fields' classes.
                    return self._from_fields(Restorer(self.classes, Any).join(fields, tag))
        value = restore_result(item, self.classes, self.first_hint) if is_tagged(item) else item
        if type(value) is dict and self.unpacks(value):
            return self._from_fields(value)
        return [(from_json_form if is_tagged(item) else decode)(value, self.first_hint)], {}

    def unpacks(self, item: Document) -> bool:
        """Report whether the fields of a fan-out's item are the arguments."""
        return not self._accepts_whole(item) or (self._is_ambiguous(item) and item.keys() <= self._parameters.keys())

    def _accepts_whole(self, item: Document) -> bool:
        """Report whether a dictionary can be the only argument."""
        try:
            (self._signature.bind_partial if self._is_decorated else self._signature.bind)(item)
        except TypeError:
            return False
        return accepts_object(self.first_hint)

    def _is_ambiguous(self, item: Document) -> bool:
        """Report whether only an item's keys, instead of the signature, can decide how the item is passed."""
        names = list(self._parameters)
        return self.first_hint is Any and len(names) > 1 and names[0] in item and self._accepts_whole(item)

    def _from_plain(self, job: Job) -> Arguments:
        payload = job.payload
        if is_tagged(payload):
            return self._from_item(payload)
        if isinstance(payload, dict) and ENVELOPE in payload:
            fields = {name: value for name, value in payload.items() if name != ENVELOPE}
            resolve = _Outputs(job, self.classes).resolve
            return self._from_fields({name: fill_placeholders(value, resolve) for name, value in fields.items()})
        return self._from_fields(self._by_name(payload))

    def _by_name(self, payload: Any) -> Document:
        """Accept a bare value as the first argument, because other languages send those."""
        first = next(iter(self._parameters.values()), None)
        if first is None:
            return payload if isinstance(payload, dict) else {}
        is_optional = first.default is not first.empty or first.kind in _VARIADIC
        if is_optional and payload is None:
            return {}
        if isinstance(payload, dict):
            has_names = first.name in payload or (is_optional and payload.keys() <= self._parameters.keys())
            if has_names or not accepts_object(self.first_hint):
                return payload
        return {first.name: [payload] if first.kind is first.VAR_POSITIONAL else payload}

    def _from_fields(self, fields: Document) -> Arguments:
        """Convert fields to the annotated types. Required arguments become positional, and the others keywords."""
        if unknown := [name for name in fields if name not in self._parameters]:
            raise TypeError(f"unexpected argument {unknown[0]!r}")
        kwargs = {name: decode(value, self.field_hint(name)) for name, value in fields.items()}
        args, more_args = [], kwargs.pop(self._more_args or "", ())
        for name, parameter in self._parameters.items():
            is_required = parameter.default is parameter.empty
            if parameter.kind > parameter.POSITIONAL_OR_KEYWORD or (
                self._is_decorated and is_required and name not in kwargs
            ):
                break
            if is_required and name not in kwargs:
                raise TypeError(f"missing argument {name!r}")
            if is_required or more_args or parameter.kind is parameter.POSITIONAL_ONLY:
                args.append(kwargs.pop(name, parameter.default))
        more_kwargs = kwargs.pop(self._more_kwargs or "", {})
        return [*args, *more_args], kwargs | more_kwargs

    def encode_result(self, value: object) -> str:
        """Encode the running job's result. A call without an envelope has a result without tags."""
        job = current_job()._job
        if FAN_OUT in job.get("env", ()):
            words = job["env"][FAN_OUT].split()
        else:
            envelope = envelope_of(job.get("payload"))
            words = [PLAIN] if envelope is None else envelope.get("result", ())
        return encode_result(value, self.hints.get("return", Any), words, self.classes)


class _Outputs:
    """Replaces placeholders with the results of a job's dependencies."""

    def __init__(self, job: Job, classes: Classes, hint: Any = Any) -> None:
        self._job, self._classes, self._hint = job, classes, hint
        self.has_any = False
        self.has_plain = False  # whether a result had no tags, and so depends on annotations

    def resolve(self, placeholder: Document) -> Any:
        step, kind = placeholder[RESULT_OF]
        if kind == "text":
            return self._restore(wire_bytes(self._job._dependency(step).get("result")).decode(errors="surrogateescape"))
        result = self._job._tagged_result_of(step)
        return [self._restore(each) for each in result or ()] if kind == "array" else self._restore(result)

    def _restore(self, result: Any) -> Any:
        self.has_any = True
        self.has_plain |= not needs_restoring(result)
        return restore_result(result, self._classes, self._hint)
