"""The handler that the worker gives the root logger if the application has not configured that logger."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from typing import Any, TextIO

from .._context.output import Tee, captured


class DefaultHandler(logging.StreamHandler[TextIO]):
    """Prints a record to stderr, unless a handler of the application certainly prints it to stdout or stderr."""

    def handle(self, record: logging.LogRecord) -> bool:
        # This method runs before the handler's lock is taken, unlike emit.
        streams = _printed_to(record)
        if not streams:
            return super().handle(record)
        if not any(isinstance(each, Tee) for each in streams) and (output := captured.get()):
            try:  # The task's own logs would lack the record.
                if filtered := self.filter(record):
                    text = self.format(filtered if isinstance(filtered, logging.LogRecord) else record)
                    output.write("stderr", text + "\n")
            except Exception:
                self.handleError(record)
        return False


def _printed_to(record: logging.LogRecord) -> list[Any]:
    """Return the console streams to which the application's handlers have written a record.

    A subclass or a filter may drop the record. A filter may also have state, so it must not be called again. Only a
    handler that accepts the record formats it, which sets its attribute `message`.
    """
    handlers = list(_handlers(record))
    printers = [each for each in handlers if isinstance(each, logging.StreamHandler) and _is_console(each.stream)]
    if len(printers) < len(handlers) or not hasattr(record, "message"):
        printers = [each for each in printers if type(each) is logging.StreamHandler and not each.filters]
    return [each.stream for each in printers]


def _handlers(record: logging.LogRecord) -> Iterator[logging.Handler]:
    """Yield the application's handlers whose level admits a record."""
    # getLogger takes the module's lock, which dictConfig holds while it waits for the lock of each handler.
    found = logging.root.manager.loggerDict.get(record.name)
    logger: logging.Logger | None = found if isinstance(found, logging.Logger) else logging.root
    while logger:
        for handler in logger.handlers:
            if not isinstance(handler, DefaultHandler) and record.levelno >= handler.level:
                yield handler
        logger = logger.parent if logger.propagate else None


def _is_console(stream: Any) -> bool:
    try:
        return any(os.path.sameopenfile(stream.fileno(), console) for console in (1, 2))
    except (AttributeError, OSError, ValueError):  # The stream is not a file, or is closed.
        return False
