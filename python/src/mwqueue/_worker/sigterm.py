"""SIGTERM in a child process.

Service managers send SIGTERM to every process. The child survives, but the subprocesses of its jobs do
not, and a function that does not check their exit status returns as if it had succeeded.
"""

from __future__ import annotations

import os
import resource
import select
import signal
import threading
from collections import deque
from collections.abc import Callable

_HANDLED = b"\0"  # follows the signal's number in the pipe, unless a job has replaced the handler


class SigtermMonitor:
    """Calls `on_signal` after each SIGTERM. The argument is true if the signal may have cut work short."""

    def __init__(self, on_signal: Callable[[bool], None]) -> None:
        self._on_signal = on_signal
        self._lock = threading.Lock()
        self._reader, self._writer = os.pipe()
        os.set_blocking(self._writer, False)
        self._usage = deque([_subprocess_usage()], maxlen=2)  # the last samples, oldest first
        self._is_unhandled = False
        os.register_at_fork(after_in_child=_restore_default)

    def install(self) -> None:
        """Take over the signal. The wakeup pipe receives it even while the main thread runs native code."""
        signal.signal(signal.SIGTERM, lambda *_: os.write(self._writer, _HANDLED))
        signal.set_wakeup_fd(self._writer, warn_on_full_buffer=False)

    def wait(self, seconds: float) -> None:
        """Wait for any signal, at most for the given time."""
        usage = _subprocess_usage()
        if select.select([self._reader], [], [], seconds)[0]:
            self.check()
        else:
            self._usage.append(usage)

    def check(self) -> None:
        """Process the signals that have arrived. Call this method before each report."""
        with self._lock:
            if select.select([self._reader], [], [], 0)[0]:
                for number in os.read(self._reader, 1 << 16):
                    if number == _HANDLED[0] and self._is_unhandled:
                        self._is_unhandled = False
                    elif number in (signal.SIGTERM, _HANDLED[0]):
                        self._is_unhandled = number == signal.SIGTERM
                        self._on_signal(_has_subprocesses() or _subprocess_usage() != self._usage[0])
            if self._is_unhandled and threading.current_thread() is threading.main_thread():
                self._is_unhandled = False
                self._on_signal(True)  # The job's own handler has received the signal.


def _restore_default() -> None:
    signal.set_wakeup_fd(-1)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _subprocess_usage() -> object:
    """Return a value that changes when a subprocess is reaped."""
    return resource.getrusage(resource.RUSAGE_CHILDREN)


def _has_subprocesses() -> bool:
    try:
        if hasattr(os, "waitid"):  # macOS lacks it before Python 3.13.
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True
