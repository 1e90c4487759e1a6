"""The hooks for monitoring libraries, and the labels that carry a trace from a submit to its task."""

from __future__ import annotations

import inspect
import logging
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from .._base.errors import Cancelled, Snooze, Suspended
from .._base.exception_groups import members
from .._base.http import Document
from .job import running_job

TRACE_PREFIX = "trace/"
_MAX_LABELS, _MAX_LABEL_BYTES = 32, 1 << 10  # the master's limits for one task
_LABEL_NAME = re.compile(r"[\w./-]{1,63}", re.ASCII)


@dataclass(frozen=True)
class FailedAttempt:
    """A failure that a worker reports to the application's error tracker."""

    task_id: str
    handler: str
    attempt: int
    text: str
    error: BaseException | None = None  # None after a timeout or a crash, and if the task has secrets
    is_retried: bool = False


trace_sources: list[Callable[[], dict[str, str]]] = []  # return the current trace's headers, most important first
failure_observers: list[Callable[[FailedAttempt], None]] = []  # run in the attempt's context, if it still exists
flushers: list[Callable[[], None]] = []  # run before a worker's process exits or is killed


def is_failure(error: BaseException) -> bool:
    """Report whether an exception is a failure, as opposed to a pause or a durable function's cancellation."""
    return not all(isinstance(each, Snooze | Suspended | Cancelled) for each in members(error))


def origin_headers() -> dict[str, str]:
    """Return a header that marks a task as part of the application's logging, if a logging handler has caused it."""
    frame, in_logging = inspect.currentframe(), vars(logging)
    while frame and frame.f_globals is not in_logging:
        frame = frame.f_back
    job = running_job.get()
    return {"mw-origin": "logging"} if frame or (job and was_submitted_by_log_handler(job._job)) else {}


def was_submitted_by_log_handler(job: Document) -> bool:
    """Report whether a job has the header of `origin_headers`."""
    return trace_headers(job.get("labels", {})).get("mw-origin") == "logging"


def trace_labels(label_sets: Iterable[Mapping[str, str]], origin: Mapping[str, str]) -> dict[str, str]:
    """Return the labels for the current trace that fit beside each of the sets, so that they never fail a submit."""
    sources = [list(origin.items()), *map(_valid_headers, trace_sources)]
    headers = [each[0] for each in sources if each] + [header for each in sources for header in each[1:]]
    headers.sort(key=lambda header: header[0] not in (*origin, "traceparent"))
    if not headers:
        return {}
    usage = [(len(labels), sum(map(_size, labels.items()))) for labels in label_sets]
    free_labels = _MAX_LABELS - max(count for count, _ in usage)
    free_bytes = _MAX_LABEL_BYTES - max(size for _, size in usage)
    added: dict[str, str] = {}
    for name, value in headers:
        size = _size((TRACE_PREFIX + name, value))
        if len(added) < free_labels and size <= free_bytes:
            added[TRACE_PREFIX + name] = value
            free_bytes -= size
    return added


def _valid_headers(source: Callable[[], dict[str, str]]) -> list[tuple[str, str]]:
    """Return those headers of a source that can be labels."""
    try:
        headers = source()
    except Exception as error:
        if not origin_headers():  # A logging handler that submits tasks would call itself.
            logging.getLogger("mwqueue").warning("cannot read the current trace, so the task gets none: %r", error)
        return []
    return [
        (name, value)
        for name, value in headers.items()
        if _LABEL_NAME.fullmatch(TRACE_PREFIX + name) and isinstance(value, str) and value.isprintable()
    ]


def without_trace(request: Document) -> Document:
    """Return the form in which a master compares a repeated submit with the first."""
    labels = {name: value for name, value in request.get("label", {}).items() if not name.startswith(TRACE_PREFIX)}
    return {**request, "label": labels}


def trace_headers(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the headers that `trace_labels` has stored in a task's labels."""
    return {name.removeprefix(TRACE_PREFIX): value for name, value in labels.items() if name.startswith(TRACE_PREFIX)}


def _size(label: tuple[str, str]) -> int:
    return len(f"{label[0]}{label[1]}".encode(errors="replace"))
