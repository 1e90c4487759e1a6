"""Warnings about values that may not be what the application expects."""

from __future__ import annotations

import logging
import sys
import warnings
from contextvars import ContextVar

_MAX_CODES = 8  # A master keeps no more.


class AttemptWarnings:
    """The warnings for an attempt's record, which "mw status" shows even if the application disables its loggers."""

    def __init__(self) -> None:
        self._messages: dict[str, str] = {}

    def add(self, code: str, message: str) -> bool:
        """Keep the first message with each code, and report whether the code is new. Codes are stored forever."""
        is_new = code not in self._messages
        self._messages.setdefault(code, message)
        return is_new

    def listed(self) -> list[tuple[str, str]]:
        """Return the codes with their messages."""
        return list(self._messages.items())[:_MAX_CODES]


attempt_warnings: ContextVar[AttemptWarnings | None] = ContextVar("mwqueue.warnings", default=None)


def record(code: str, message: str) -> bool:
    """Add a warning to the running attempt, if there is one. Return False if that attempt already has the code."""
    running = attempt_warnings.get()
    return running is None or running.add(code, message)


def log(code: str, message: str) -> None:
    """Record a warning, and log it once per attempt. The filters of the `warnings` module do not apply."""
    if record(code, message):
        logging.getLogger("mwqueue").warning("%s", message)


def warn(code: str, message: str) -> None:
    """Issue a `RuntimeWarning` for the first caller outside this package. A running attempt records it too."""
    record(code, message)
    frame, level = sys._getframe(), 1
    while frame.f_back and frame.f_globals.get("__name__", "").startswith("mwqueue."):
        frame, level = frame.f_back, level + 1
    warnings.warn(f"mwqueue: {message}", RuntimeWarning, stacklevel=level)
