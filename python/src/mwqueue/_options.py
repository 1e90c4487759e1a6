"""Task options, and their conversion to the fields of the HTTP API."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Protocol, TypedDict

from ._http import Document

Duration = str | float | timedelta
"""A text such as "10m", a number of seconds, or a timedelta."""


class HasID(Protocol):
    """A handle or a workflow step."""

    @property
    def id(self) -> str: ...


Dependencies = str | HasID | Iterable[str | HasID]


@dataclass(frozen=True)
class FailureHook:
    """A reference to a function with the decorator `failure_hook`, by its name "module.function"."""

    handler: str


class Options(TypedDict, total=False):
    """The options of a task. docs/guides/python.md describes them."""

    queue: str
    priority: int
    name: str
    labels: Mapping[str, str]
    retries: int
    backoff: Duration
    timeout: Duration
    expire: Duration
    delay: Duration
    at: datetime
    hold: bool
    at_most_once: bool
    key: str
    key_for: Duration
    unique: str
    debounce: Duration
    max_delay: Duration
    successor: bool
    after: Dependencies
    after_any: Dependencies
    after_failed: Dependencies
    cpus: int
    mem: str | int
    gpus: int
    need: Mapping[str, int]
    on: Mapping[str, str]
    env: Mapping[str, str]
    secrets: Mapping[str, str]
    on_failure: str | FailureHook
    on_success: str
    webhook: str
    max_running: int
    max_fails: int


class CommandOptions(Options, total=False):
    """The options of a command."""

    cwd: str
    stdin: str
    shell: str
    grace: Duration
    inherit_files: bool


class WorkflowOptions(TypedDict, total=False):
    """The options of a whole workflow."""

    labels: Mapping[str, str]
    key: str | None
    unique: str | None
    debounce: Duration
    max_delay: Duration
    successor: bool
    webhook: str


_FIELDS = {"labels": "label", "delay": "in", "secrets": "secret", "max_running": "jobs", "cwd": "dir"}
_DURATIONS = {"backoff", "timeout", "expire", "delay", "key_for", "grace", "debounce", "max_delay"}
_DEPENDENCIES = {"after", "after_any", "after_failed"}
_CELERY_AND_RQ = {
    "max_retries": "retries",
    "countdown": "delay",
    "eta": "at",
    "expires": "expire",
    "time_limit": "timeout",
    "soft_time_limit": "timeout",
    "job_timeout": "timeout",
    "autoretry_for": "retry_on",
    "retry_backoff": "backoff",
    "default_retry_delay": "backoff",
    "rate_limit": "need",
    "task_id": "key",
    "job_id": "key",
    "depends_on": "after",
}


def to_fields(options: Mapping[str, Any], allowed: type = Options) -> Document:
    """Convert options to the fields of a task request. Unknown options raise `TypeError`."""
    fields = {}
    for name, value in options.items():
        if name not in allowed.__annotations__:
            raise TypeError(_unknown_option(name, list(allowed.__annotations__)))
        if value is None:
            continue
        if name in _DURATIONS:
            value = format_duration(value, name)
        elif name in _DEPENDENCIES:
            value = _task_ids(value)
        elif name == "at":
            if not isinstance(value, datetime) or value.utcoffset() is None:
                raise ValueError(f"at must be a datetime with a time zone, not {value!r}")
            value = value.isoformat()
        elif name == "labels":
            if not isinstance(value, Mapping):
                raise TypeError(f'labels must be a mapping such as {{"tenant": "acme"}}, not {value!r}')
            value = dict(value)
        elif name == "on_failure" and isinstance(value, FailureHook):
            name, value = "on_failure_handler", value.handler
        elif name == "on_failure" and not isinstance(value, str):
            raise TypeError(f"on_failure must be a command line, or have @mwqueue.failure_hook, but is {value!r}")
        elif name in ("key", "unique") and not value:
            raise ValueError(f"{name} must not be empty")
        fields[_FIELDS.get(name) or name.replace("_", "-")] = value
    return fields


def format_duration(value: Duration, name: str = "the duration") -> str:
    """Format a duration for the API, which validates texts."""
    if isinstance(value, str):
        return value
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if not isinstance(value, int | float) or not 0 <= value < float("inf"):
        raise ValueError(f'{name} must be a text such as "10m", a timedelta, or 0 or more seconds, not {value!r}')
    return f"{value:.6f}s"


def _task_ids(value: Any) -> list[str]:
    tasks = [value] if isinstance(value, str) or hasattr(value, "id") else value
    # The handle of an empty array has no ID, because there is no task to wait for.
    return [task if isinstance(task, str) else task.id for task in tasks if isinstance(task, str) or task.id]


def _unknown_option(name: str, known: list[str]) -> str:
    similar = [_CELERY_AND_RQ[name]] if name in _CELERY_AND_RQ else difflib.get_close_matches(name, known, 1)
    hint = f"did you mean {similar[0]!r}?" if similar else f"the options are {', '.join(known)}"
    return f"unknown option {name!r}; {hint}"
