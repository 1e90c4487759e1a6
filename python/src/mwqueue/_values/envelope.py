"""The markers in payloads and results. docs/reference/remote-workers.md specifies the format."""

from __future__ import annotations

from typing import Any

from .._base.http import Document

VERSION = 1

ENVELOPE = "$has_results"
"""The payload's field for the envelope. It is the only field that mwqueue 1.1 does not treat as an argument.

That version sets the field to true if the arguments contain placeholders for results.
"""

RESULT_OF = "$result_of"
"""The only key of an object that stands for the result of a workflow step."""

TAGGED = "$mwqueue"
"""The field that marks a tagged result. Its value is the version."""

SOFT_TIMEOUT = "MW_PYTHON_SOFT_TIMEOUT"
"""The variable with the seconds that replace the function's `soft_timeout`."""

FAN_OUT = "MW_PYTHON_FAN_OUT"
"""The variable that marks a fan-out, whose payloads cannot have an envelope. Its value is the result format."""


def envelope_of(payload: Any) -> Document | None:
    """Return a payload's envelope, or None for plain JSON."""
    envelope = payload.get(ENVELOPE) if isinstance(payload, dict) else None
    return envelope if isinstance(envelope, dict) else None


def check_version(version: object) -> None:
    """Raise `ValueError` for a format that this package cannot read."""
    if version != VERSION:
        raise ValueError(f"the format has version {version!r}, but this process reads {VERSION}; upgrade mwqueue")


def is_tagged(result: Any) -> bool:
    """Report whether a parsed result has type tags."""
    return type(result) is dict and TAGGED in result


def has_tagged_items(result: Any) -> bool:
    """Report whether a parsed result is a list of tagged results, as the source of a fan-out returns."""
    return type(result) is list and bool(result) and is_tagged(result[0])


def without_tags(result: Any) -> Any:
    """Return the plain JSON of a parsed result."""
    if has_tagged_items(result):
        return [item["value"] for item in result]
    return result["value"] if is_tagged(result) else result
