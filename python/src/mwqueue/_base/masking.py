"""Secrets in data that programs read. Masking would corrupt such data, so it is rejected."""

from __future__ import annotations

import json
from collections.abc import Mapping

_REMEDY = "leave the secret out, or give the secret a value that does not occur in the data"

MASKED_STDOUT = "stdout contained the value of a secret, which was replaced with ***"


def secret_in_result(result: str, secrets: Mapping[str, str]) -> str | None:
    """Return the error for an encoded result that contains a secret. A master knows only the current values."""
    for variable, value in sorted(secrets.items()):
        forms = value, json.dumps(value)[1:-1], json.dumps(value, ensure_ascii=False)[1:-1]
        if value and any(form in result for form in forms):
            return f"the result contains the value of the secret ${variable}, so it was not stored; {_REMEDY}"
    return None


def stored_masked(subject: str) -> str:
    """Return the error for data in which 1.6.0 or an older release has masked a secret."""
    return f"{subject} was stored with *** in place of the value of a secret; {_REMEDY}, and run the task again"
