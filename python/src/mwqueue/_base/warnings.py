"""Warnings about values that may not be what the application expects."""

from __future__ import annotations

import logging
import sys
import warnings
from contextvars import ContextVar

_MAX_TOPICS = 5


class AttemptWarnings:
    """The warnings for an attempt's record, which "mw status" shows even if the application disables its loggers."""

    def __init__(self) -> None:
        self._texts: dict[object, str] = {}

    def add(self, topic: object, text: str) -> None:
        """Keep the first text of each topic, so that a loop cannot crowd out other topics."""
        if len(self._texts) < _MAX_TOPICS:
            self._texts.setdefault(topic, text)

    def __str__(self) -> str:
        return "; ".join(list(self._texts.values()))


attempt_warnings: ContextVar[AttemptWarnings | None] = ContextVar("mwqueue.warnings", default=None)


def record(topic: object, message: str) -> None:
    """Add a warning to the running attempt, if there is one. Unlike `warn`, it cannot raise an exception."""
    if running := attempt_warnings.get():
        running.add(topic, message)


def log(topic: object, message: str) -> None:
    """Log a warning, and add it to the running attempt. The filters of the `warnings` module do not apply."""
    record(topic, message)
    logging.getLogger("mwqueue").warning("%s", message)


def warn(message: str) -> None:
    """Issue a `RuntimeWarning` for the first caller outside this package. A running attempt records it too."""
    record(sys._getframe(1).f_code, message)  # Each calling function is one topic.
    frame, level = sys._getframe(), 1
    while frame.f_back and frame.f_globals.get("__name__", "").startswith("mwqueue."):
        frame, level = frame.f_back, level + 1
    warnings.warn(f"mwqueue: {message}", RuntimeWarning, stacklevel=level)


def warn_masked(task_id: str) -> None:
    """Warn that a stored result differs from the value that the task returned."""
    warn(f"the result of {task_id} contained the value of a secret, which was replaced with ***")
