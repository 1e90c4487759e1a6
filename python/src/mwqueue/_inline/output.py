"""Capturing what an inline task prints and logs, as a worker does."""

from __future__ import annotations

import contextlib
import logging
import sys
import threading
from collections.abc import Iterator

from .._context.log_records import TaskFormatter, name_tasks_in_records
from .._context.output import Tee, captured


class _LogCopy(logging.Handler):
    """The application's handlers hold the stream that was `sys.stderr` before the attempt, so `Tee` misses them."""

    def emit(self, record: logging.LogRecord) -> None:
        if output := captured.get():
            try:
                output.write("stderr", self.format(record) + "\n")
            except Exception:
                self.handleError(record)


class _Capture:
    """Replaces the process's streams while any attempt is running. Attempts can nest, and overlap in threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._attempts = 0
        self._undo = contextlib.ExitStack()

    @contextlib.contextmanager
    def __call__(self) -> Iterator[None]:
        with self._lock:
            if not self._attempts:
                self._install()
            self._attempts += 1
        try:
            yield
        finally:
            with self._lock:
                self._attempts -= 1
                if not self._attempts:
                    self._undo.close()

    def _install(self) -> None:
        name_tasks_in_records()
        for name in "stdout", "stderr":
            if (stream := getattr(sys, name)) and not isinstance(stream, Tee):
                setattr(sys, name, tee := Tee(name, stream))
                self._undo.callback(_restore, name, tee, stream)
        if logging.root.handlers:  # Otherwise `logging` writes to the current `sys.stderr`.
            handler = _LogCopy()
            handler.setFormatter(TaskFormatter())
            logging.root.addHandler(handler)
            self._undo.callback(logging.root.removeHandler, handler)


def _restore(name: str, tee: Tee, stream: object) -> None:
    if getattr(sys, name) is tee:  # The task may have installed its own stream.
        setattr(sys, name, stream)


capturing_output = _Capture()
