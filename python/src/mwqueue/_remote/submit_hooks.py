"""Hooks that run in the caller's thread before each submit."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from .._base.http import Document
from .._context.monitoring import origin_headers, trace_labels, trace_sources
from .._values.released import without_envelope


@dataclass(frozen=True)
class PendingSubmit:
    """A task, job array or workflow that is about to be submitted."""

    handler: str
    """The handler's name. It is empty for a command or a workflow."""
    payload: Any
    """A single task's payload or command. A hook must not change it."""
    labels: dict[str, str]
    """A hook can add labels, which the task reads from `current_job().labels`."""


H = TypeVar("H", bound=Callable[[PendingSubmit], None])

hooks: list[Callable[[PendingSubmit], None]] = []


def before_submit(function: H) -> H:
    """Register a function that runs before every submit of this process. An exception prevents the submit."""
    checks = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
    if not callable(function) or any(check(function) for check in checks):
        raise TypeError(f"the hook {function!r} must be a plain function")
    hooks.append(function)
    return function


def run_hooks(request: Document) -> Document:
    """Return a request with the labels that the hooks have set, and those of the current trace."""
    origin = origin_headers()
    if not hooks and not trace_sources and not origin:
        return request
    pending = PendingSubmit(
        request.get("handler", ""), without_envelope(request.get("run")), dict(request.get("label", ()))
    )
    for hook in hooks:
        hook(pending)
    labels = pending.labels
    if trace_sources or origin:
        steps = request.get("tasks", {}).values()  # They inherit the workflow's labels.
        labels = trace_labels([labels, *(labels | step.get("label", {}) for step in steps)], origin) | labels
    return {**request, "label": labels}
