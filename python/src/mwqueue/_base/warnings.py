"""The warnings of an attempt. A warning reports an event; a result that may be wrong is an error instead."""

from __future__ import annotations

import logging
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


def log(code: str, message: str) -> None:
    """Add a warning to the running attempt, if there is one, and log it once per attempt."""
    running = attempt_warnings.get()
    if running is None or running.add(code, message):
        logging.getLogger("mwqueue").warning("%s", message)
