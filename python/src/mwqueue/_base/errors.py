"""The exceptions that clients raise, and those that task functions raise to control retries."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Literal

from .durations import Wait, seconds

StopReason = Literal["timeout", "cancellation", "shutdown"]

# A worker can raise only a class in another thread, so `Stopped` takes its reason from the running attempt.
stop_reason: ContextVar[Callable[[], StopReason]] = ContextVar("mwqueue.stop_reason", default=lambda: "shutdown")


class Error(Exception):
    """The base class of the errors that a client raises."""


class ConfigError(Error):
    """The URL, the token or the CA certificate is missing or invalid."""


class Unavailable(Error):
    """No master responded in time. The request may have had an effect."""


class APIError(Error):
    """A request was rejected. Test `code`, which is empty for a proxy's refusal. The message's wording can change."""

    def __init__(self, message: str, code: str = "", status: int = 0) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        self._problem: dict[str, Any] = {}  # the response, if the code is "full"


class NotFound(APIError):
    """The task, file or schedule does not exist."""


class KeyUsed(APIError):
    """The idempotency key belongs to a different task."""


class ResultError(Error):
    """A task succeeded, but its result is lost or does not match the expected type."""


class TaskError(Error):
    """A task finished without success."""

    task_id: str = ""
    state: str = ""
    """The final state, such as "failed", "expired" or "skipped"."""
    remote_type: str = ""
    """The exception's class, such as "ValueError". It is empty if no Python exception occurred."""
    remote_message: str = ""
    remote_traceback: str = ""


class TaskFailed(TaskError):
    """The function raised an exception, the command failed, or the process crashed."""


class TaskTimedOut(TaskError):
    """The task exceeded its `timeout` or `expire` option."""


class TaskCancelled(TaskError):
    """The task was cancelled, or was skipped because a dependency did not succeed."""


class RemoteTraceback(Exception):
    """The `__cause__` of a task's error. It makes Python print the worker's traceback."""


class Permanent(Exception):
    """Raise this in a task to fail without further retries."""


class Retry(Exception):
    """Raise this in a task to fail, and to replace the backoff with a delay or with the next retry's time."""

    def __init__(self, message: str = "", *, after: Wait = 0) -> None:
        super().__init__(message)
        self.after = _seconds_until(after)


class Snooze(Exception):
    """Raise this in a task to run it again after a delay or at a given time, without using a retry."""

    def __init__(self, delay: Wait) -> None:
        super().__init__(delay)
        self.after = _seconds_until(delay)


class IncompatibleCall(Exception):
    """A worker's version of a function cannot accept a call. The task is retried, regardless of `retry_on`."""


class SoftTimeout(Exception):
    """The worker raises this once inside a function that has exceeded its `soft_timeout`. The function can catch it."""

    def __init__(self, message: str = "the function has exceeded its soft_timeout") -> None:
        super().__init__(message)


class Stopped(BaseException):
    """The worker raises this inside a plain function to end its attempt."""

    reason: Literal["timeout", "cancellation", "shutdown"] = "shutdown"
    """An expiry counts as a timeout. A shutdown includes the loss of the worker's lease, and uses no retry."""

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        self.reason = stop_reason.get()()


class Suspended(BaseException):
    """A durable function's waits raise this to end the attempt. Catching it does not prevent the suspension."""


class Cancelled(Exception):
    """A step or wait of a durable function raises this if the task is cancelled. The function can then clean up."""


class ReceiveTimeout(TimeoutError):
    """No message was sent before the timeout of `receive`."""


def _seconds_until(next_attempt: Wait) -> float:
    if isinstance(next_attempt, datetime) and next_attempt.utcoffset() is None:
        raise ValueError(f"the time of the next attempt must be a datetime with a time zone, not {next_attempt!r}")
    return seconds(next_attempt)


# Tracebacks and remote error types show the public names, such as "mwqueue.Permanent".
for _value in list(globals().values()):
    if isinstance(_value, type) and issubclass(_value, BaseException):
        _value.__module__ = "mwqueue"
