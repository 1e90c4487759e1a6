"""The master's checks of a request, so that a call that passes a unit test is not refused in production.

tests/test_modes_agree.py compares these checks with a real master.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from .._base.errors import APIError
from .._base.http import Document

_NUMBER = r"(?:\d+\.?\d*|\.\d+)"
_DURATION = rf"\+?(?:{_NUMBER}|(?:{_NUMBER}(?:ns|us|µs|μs|ms|[smhd]))+)"
_MAX_STEPS, _MAX_LABELS, _MAX_LABEL_BYTES = 10_000, 32, 1024

_FORMATS = {
    **dict.fromkeys(
        ("timeout", "in", "expire", "key-for", "debounce", "max-delay"), (_DURATION, "a duration such as 30s or 3d")
    ),
    "backoff": (rf"(?:{_DURATION}(?:\.\.{_DURATION})?)?", "a range such as 1s..10m or a duration such as 30s"),
    "queue": (r"(?:[^\W_][\w.-]{0,63})?", "up to 64 letters, digits, dots, dashes and underscores"),
    **dict.fromkeys(("key", "unique", "name", "order-key"), (r"(?s).*", "a string")),
}
_RANGES = {"retries": (0, 1000), "priority": (-100, 100), "jobs": (0, None), "max-fails": (0, None), "cpus": (0, None)}
_MAX_BYTES = {"key": 8192, "unique": 8192, "name": 4096, "handler": 4096, "order-key": 200}
_SWITCHES = ("hold", "join", "successor", "order-continue", "allow-failure", "finally", "exclusive", "at-most-once")
_CONFLICTS = [
    ("key", "unique"),
    ("key-for", "unique"),
    ("at", "in"),
    ("debounce", "at"),
    ("debounce", "in"),
    ("at-most-once", "retries"),
]
_REQUIREMENTS = {
    "backoff": ["retries"],
    "debounce": ["unique"],
    "successor": ["unique"],
    "join": ["unique"],
    "max-delay": ["debounce"],
    "order-continue": ["order-key"],
    "undoes": ["finally"],
    "jobs": ["values", "each-from"],
    "max-fails": ["values", "each-from"],
}
_ONLY_FOR_STEPS = ("if", "allow-failure", "finally", "undoes")


def check_task(request: Document) -> None:
    """Raise the error with which a master would refuse a task."""
    _refuse(*_problems(request), *(f'"{n}" is only allowed in a workflow' for n in _ONLY_FOR_STEPS if request.get(n)))


def check_workflow(request: Document) -> None:
    """Raise the error with which a master would refuse a workflow."""
    if not 1 <= len(steps := request["tasks"]) <= _MAX_STEPS:
        _refuse(f"the request has {len(steps)} tasks, must have from 1 to {_MAX_STEPS}")
    if any(step.get("unique") for step in steps.values()):  # The option also applies to the keys of steps.
        request = {name: value for name, value in request.items() if name != "join"}
    _refuse(*_problems(request), *(f"{name}: {each}" for name, step in steps.items() for each in _problems(step)))


def _refuse(*problems: str) -> None:
    if problems:
        raise APIError(problems[0], "invalid", 400)


def _problems(request: Document) -> Iterator[str]:
    yield from size_problems(request)
    for name, value in request.items():
        if wanted := _wanted(name, value):
            yield f'"{name}": got {value!r}, want {wanted}'
    for first, second in _CONFLICTS:
        if _is_on(request, first) and _is_on(request, second):
            yield f'"{first}" cannot be combined with "{second}"'
    for name, others in _REQUIREMENTS.items():
        if _is_on(request, name) and not any(request.get(other) for other in others):
            yield f'"{name}" requires "{others[0]}"'
    for name in request.get("env", ()):
        if not name or "=" in name:
            yield f"{name!r} is not a valid environment variable name"
    yield from _label_problems(request.get("label", {}))


def size_problems(request: Document) -> Iterator[str]:
    """Describe each name or key that exceeds its size limit."""
    texts = [(name, request.get(name), limit) for name, limit in _MAX_BYTES.items()]
    texts += [
        (f"{field}: a name", name, _MAX_BYTES["name"]) for field in ("env", "tasks") for name in request.get(field, ())
    ]
    for field, text, limit in texts:
        if isinstance(text, str) and (size := len(text.encode(errors="replace"))) > limit:
            yield f"{field} has {size} bytes, but at most {limit} are allowed: shorten it, or use its hash"


def _is_on(request: Document, name: str) -> bool:
    value = request.get(name)
    is_zero_duration = name in ("in", "backoff", "debounce", "max-delay") and not re.search("[1-9]", str(value))
    return bool(value) and not is_zero_duration


def _wanted(name: str, value: object) -> str | None:
    """Describe the valid values of a field, if the given value is not one of them."""
    if name in _FORMATS:
        pattern, description = _FORMATS[name]
        return None if isinstance(value, str) and re.fullmatch(pattern, value) else description
    if name in _RANGES:
        low, high = _RANGES[name]
        if type(value) is not int or value < low or (high and value > high):
            return f"a whole number from {low}" + (f" to {high}" if high else "")
    if name in _SWITCHES and not isinstance(value, bool):
        return "true or false"
    if name == "mem" and value and not re.fullmatch(r"\d+[KMGT]", str(value)):
        return "a size such as 512M or 8G"
    amounts = value.values() if name == "need" and isinstance(value, dict) else [value] if name == "gpus" else []
    if any(isinstance(amount, int | float) and amount < 0 for amount in amounts):
        return "a positive amount"
    return None


def _label_problems(labels: Document) -> Iterator[str]:
    for name, value in labels.items():
        if not re.fullmatch(r"[\w./-]{1,63}", name, re.ASCII):
            yield f"invalid label name {name!r}: use 1 to 63 letters, digits and _.-/"
        if re.search(r"[\x00-\x1f\x7f-\x9f]", str(value)):
            yield f"the label {name} must be text without control characters"
    size = sum(len(f"{name}{value}".encode(errors="replace")) for name, value in labels.items())
    if len(labels) > _MAX_LABELS or size > _MAX_LABEL_BYTES:
        yield f"a task can have at most {_MAX_LABELS} labels with {_MAX_LABEL_BYTES} bytes"
