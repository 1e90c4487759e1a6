"""Encoding of a function's result. A result is plain JSON unless its reader needs type tags."""

from __future__ import annotations

import json
from collections.abc import Sequence, Set
from typing import Any

from .._base.http import Document
from .classes import Classes
from .codec import encode, is_unconverted
from .envelope import ENVELOPE, TAGGED, VERSION, check_version, has_tagged_items, is_tagged
from .released import GUARD, accepts_json_form, is_implied
from .tags import ANY_BUILTIN, Restorer, Tagged, Tagger, UndeclaredClass

# A result format is a list of these words.
PLAIN = "plain"  # The reader is not this package.
EXACT = "exact"  # A reader has a different annotation. The word has no effect, but the digests of keys cover it.
ITEMS = "items"  # A fan-out reads the result, so the result must remain a JSON array.

_STRICT = "strict"  # Without this field, a result was stored for readers that accept the loss of a class.


def encode_result(value: Any, hint: Any, words: Sequence[str], classes: Classes) -> str:
    """Encode a result in the format that the caller has asked for."""
    if PLAIN in words:
        return encode(value)
    tagger = Tagger(None, expected=classes)
    plain, tag = tagged = _split(tagger, value)
    looks_tagged = needs_restoring(plain)
    if not looks_tagged and tag is None and (is_unconverted(plain, hint) or is_implied(tagger, tagged, hint)):
        return encode(plain)
    if ITEMS not in words or not isinstance(plain, list) or not isinstance(value, Sequence | Set):
        return encode(plain if ITEMS in words else _document(tagged))
    items = [_split(tagger, item) for item in value]
    if not looks_tagged and not any(tag for _, tag in items):
        return encode(plain)
    return encode([{**_document(item), ENVELOPE: True, **GUARD} for item in items])


def _split(tagger: Tagger, value: Any) -> Tagged:
    try:
        return tagger.split(value)
    except TypeError as error:
        # If the value has a plain form, the task succeeds, and only a reader that needs the exact value fails.
        return json.loads(encode(value)), ["unsupported", str(error)]


def _document(tagged: Tagged) -> dict[str, Any]:
    return {TAGGED: VERSION, "value": tagged[0], "type": tagged[1], _STRICT: True}


def needs_restoring(result: Any) -> bool:
    """Report whether a parsed result is anything other than plain JSON."""
    return is_tagged(result) or has_tagged_items(result)


def restore_result(result: Any, classes: Classes, hint: Any) -> Any:
    """Return the value of a parsed result. Plain JSON is returned unchanged."""
    if has_tagged_items(result):
        return [restore_result(item, classes, hint) for item in result]
    if not is_tagged(result):
        return result
    try:
        return restore_tagged(result, classes, hint)
    except UndeclaredClass:
        if _STRICT in result or not accepts_json_form(hint):
            raise
        return result["value"]


def restore_tagged(result: Document, classes: Classes, hint: Any) -> Any:
    """Return the value of a tagged result, or raise `UndeclaredClass`."""
    check_version(result[TAGGED])
    return Restorer(classes, hint if _STRICT in result else ANY_BUILTIN).join(result["value"], result["type"])
