"""How masters up to 1.4.0 protect a repeated request. These facts belong to those releases, and never change."""

from __future__ import annotations

import re

# These masters ignore Mw-Call, and protect these routes only with an Idempotency-Key. A submit sends none,
# because they limit such keys per day, and refuse the submit after a crash.
_KEYED_PATHS = re.compile(r"/tasks/[^/]+/(wake|resume)")

# The error for that limit has no code of its own. The text must not follow the wording of current masters.
_NO_ROOM_FOR_RECEIPT = "too many requests had idempotency keys"


def needs_key(path: str) -> bool:
    """Report whether a request is only safe to repeat with an Idempotency-Key."""
    return bool(_KEYED_PATHS.fullmatch(path))


def lacks_room_for_receipt(error: Exception) -> bool:
    """Report whether the master would accept a request only without its Idempotency-Key."""
    return _NO_ROOM_FOR_RECEIPT in str(error)
