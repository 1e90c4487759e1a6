"""Logging failures in a child process, where the application's handlers and error trackers receive them."""

from __future__ import annotations

import asyncio
import contextvars
import logging
import traceback

from .._base.errors import Retry, Stopped
from .._base.exception_groups import members
from .._base.http import Document
from .._context.job import running_job
from .._context.monitoring import FailedAttempt, failure_observers
from .._context.output import captured
from .._context.parent import running_parent
from .._running.attempt import Attempt

_MAX_STOPPED = 100


class FailureLog:
    """Logs each failure in the context of its attempt, so that handlers see the attempt's user, trace and so on."""

    def __init__(self) -> None:
        self._stopped: dict[str, contextvars.Context] = {}  # by job, until the supervisor sends the reason

    def log_attempt(self, job: Document, attempt: Attempt, report: Document) -> None:
        """Log the exception with which an attempt has failed, unless the worker has caused it."""
        error = attempt.error
        if attempt.is_stopping and attempt.context is not None:
            self._stopped[job["id"]] = attempt.context.copy()
            for job_id in list(self._stopped)[:-_MAX_STOPPED]:  # A cancellation is not logged.
                self._stopped.pop(job_id, None)
        if error is None or (attempt.is_stopping and isinstance(error, Stopped | asyncio.CancelledError)):
            return
        text = f"failed: {report['error']}"
        is_retry = all(isinstance(each, Retry) for each in members(error))
        is_planned = is_retry and job["attempt"] <= job.get("retries", 0)
        if job.get("secrets"):  # Error trackers would upload the exception's text and local variables unmasked.
            text += "\n" + attempt.output.sanitize("".join(traceback.format_exception(error))).rstrip()
            error = None
        _log_in(attempt.context, FailedAttempt(job["task"], job["handler"], job["attempt"], text, error, is_planned))

    def log_message(self, message: Document) -> None:
        """Log a failure that the supervisor has detected, such as a timeout or a crash."""
        failure = FailedAttempt(message["task"], message["handler"], message["attempt"], message["log"])
        _log_in(self._stopped.pop(message["id"], None), failure)


def _log_in(context: contextvars.Context | None, failure: FailedAttempt) -> None:
    (contextvars.copy_context() if context is None else context).run(_log, failure)


def _log(failure: FailedAttempt) -> None:
    # The attempt has ended, so a handler's output and submits do not belong to it.
    captured.set(None)
    running_job.set(None)
    running_parent.set(None)
    for observer in *failure_observers, _write_record:
        try:
            observer(failure)
        except Exception:  # A broken handler must not replace the task's outcome.
            traceback.print_exc()


def _write_record(failure: FailedAttempt) -> None:
    extra = {"mw_task_id": failure.task_id, "mw_handler": failure.handler, "mw_attempt": failure.attempt}
    log = logging.getLogger("mwqueue.task")  # Not at import, because dictConfig disables existing loggers.
    level = logging.WARNING if failure.is_planned else logging.ERROR
    log.log(level, "%s (%s) %s", failure.task_id, failure.handler, failure.text, exc_info=failure.error, extra=extra)
