"""The rules for a row whose earlier submit may have taken effect. They match internal/ops/outbox/recovery.go."""

from __future__ import annotations

import enum
import re

from .._base.http import Document

KEY_PREFIX = "mw-outbox-"
LEASE = 30.0
_KEY_LIFETIME = 86400  # how long a key without a requested lifetime lasts at least
_PATIENCE = 3600  # how long a relay repeats a submit whose key is unique or has a short lifetime
_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


class Verdict(enum.Enum):
    SEND = enum.auto()  # No earlier submit has created the task.
    CONFIRM = enum.auto()  # A task has the caller's key. A repeated submit shows whether it is the same task.
    DELIVERED = enum.auto()
    IN_DOUBT = enum.auto()  # The task may have run and been deleted.


def key_of(request: Document) -> str:
    return str(request.get("unique") or request["key"])


def queue_of(request: Document) -> str:
    return str(request.get("queue") or "default")


def has_own_key(request: Document) -> bool:
    return not key_of(request).startswith(KEY_PREFIX)


def lifetime(request: Document) -> float:
    """Return the seconds for which a request reserves its key, or 0 if they are unknown."""
    text, part = str(request.get("key-for", "")), r"(\d+(?:\.\d+)?)(ms|[smhd])"
    if not re.fullmatch(f"(?:{part})+", text):
        return 0
    return sum(float(number) * _SECONDS[unit] for number, unit in re.findall(part, text))


def decide(request: Document, age: float, prior_holder: str, holder: str) -> Verdict:
    """Decide from the seconds since a submit began, and from the tasks that had the key before and have it now."""
    is_reserved = age + 2 * LEASE < lifetime(request)
    if holder and holder != prior_holder:
        is_bound = "unique" not in request and ("key-for" not in request or is_reserved)
        return Verdict.CONFIRM if has_own_key(request) and is_bound else Verdict.DELIVERED
    if holder or is_reserved:
        return Verdict.SEND
    is_plain = request.keys().isdisjoint(("unique", "key-for"))
    patience = _KEY_LIFETIME - 2 * LEASE if is_plain else _PATIENCE
    return Verdict.SEND if has_own_key(request) and age < patience else Verdict.IN_DOUBT
