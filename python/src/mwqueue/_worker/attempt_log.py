"""One log entry per attempt. A child process writes it, because only the children have the application's handlers."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import logging
import traceback
from collections.abc import Iterator
from dataclasses import dataclass

from .._base.durations import seconds
from .._base.errors import Stopped
from .._base.http import Document
from .._context.job import has_retries_left, running_job
from .._context.log_records import record_fields
from .._context.monitoring import FailedAttempt, failure_observers, was_submitted_by_log_handler
from .._context.output import captured
from .._context.parent import running_parent
from .._running.attempt import Attempt
from .._values.outcome import traceback_in

_MAX_STOPPED = 100
_JOB_FIELDS = ("id", "task", "index", "handler", "attempt", "retries", "retries_used", "labels", "final_outcomes")
_EXPIRY_FIELDS = ("expires_in", "backoff", "first_backoff")
_REPORT_FIELDS = ("outcome", "error", "took", "permanent", "progressed", "retry_after")
_RETRY_LATENCY = 0.25  # the seconds that it may take to report a failure and to deliver its retry
_FAILURES = ("failed", "timed_out", "expired")
_REVOKED = "the worker's lease has expired, or the task was reassigned"
_LEVELS = {"done": logging.INFO, "cancelled": logging.INFO, "snoozed": logging.DEBUG, "returned": logging.DEBUG}


def _as_recorded(job: Document, report: Document) -> Document:
    """Return a report with the outcome that its task gets, if the job states that the two differ."""
    outcome = report["outcome"]
    if outcome == "revoked":
        return {**report, "outcome": "interrupted", "error": _REVOKED}
    if outcome == "snoozed" and "awaits" not in report and outcome in job.get("final_outcomes", ()):
        return {**report, "outcome": "failed", "error": "the task's options forbid a snooze", "permanent": True}
    return report


def log_message(job: Document, report: Document) -> Document:
    """Return the message with which the supervisor passes an outcome to `AttemptLog.log_message`."""
    report = _as_recorded(job, report)
    return {
        "log": {name: report[name] for name in _REPORT_FIELDS if name in report},
        "job": {name: job[name] for name in _JOB_FIELDS + _EXPIRY_FIELDS if name in job},
        "traceback": traceback_in(report.get("stderr", "")),
    }


@dataclass(frozen=True)
class _Ending:
    """The state in which a function has ended."""

    context: contextvars.Context | None = None
    error: BaseException | None = None
    has_secrets: bool = False  # Error trackers would upload the exception's text and local variables unmasked.

    def log(self, job: Document, report: Document, masked_traceback: str) -> None:
        context = contextvars.copy_context() if self.context is None else self.context.copy()
        context.run(_log, job, report, self, masked_traceback)


class AttemptLog:
    """Logs each outcome in the context of its attempt, so that handlers see the attempt's user, trace and so on."""

    def __init__(self, omits_successes: bool = False) -> None:
        self._omits_successes = omits_successes
        self._stopped: dict[str, _Ending] = {}  # by job, until the supervisor sends the outcome

    def log_attempt(self, job: Document, attempt: Attempt, report: Document, got_sigterm: bool) -> bool:
        """Log an attempt, or return False after a stop or SIGTERM, because the supervisor then sets its outcome."""
        error, has_secrets = attempt.error, bool(job.get("secrets"))
        if attempt.is_stopping or got_sigterm:
            own_error = None if isinstance(error, Stopped | asyncio.CancelledError) else error
            self._stopped[job["id"]] = _Ending(attempt.context, own_error, has_secrets)
            for job_id in list(self._stopped)[:-_MAX_STOPPED]:
                self._stopped.pop(job_id, None)
            return False
        report = _as_recorded(job, report)
        if report["outcome"] != "done" or self._logs_successes():
            text = "".join(traceback.format_exception(error)) if error is not None and has_secrets else ""
            ending = _Ending(attempt.context, error, has_secrets)
            ending.log(job, {**report, "progressed": attempt.has_progressed}, attempt.output.sanitize(text))
        return True

    def _logs_successes(self) -> bool:
        return not self._omits_successes and _logger().isEnabledFor(_LEVELS["done"])

    def log_message(self, message: Document) -> None:
        """Log an outcome that the supervisor has determined, such as a timeout or a crash."""
        self._stopped.pop(message["job"]["id"], _Ending()).log(message["job"], message["log"], message["traceback"])


def _logger() -> logging.Logger:
    return logging.getLogger("mwqueue.task")  # Not at import, because dictConfig disables existing loggers.


def _is_retried(job: Document, report: Document) -> bool:
    outcome = report["outcome"]
    if outcome in job.get("final_outcomes", ()):
        return False
    if outcome in ("failed", "timed_out"):
        return not report.get("permanent") and has_retries_left(job, report.get("progressed", False))
    return bool(outcome == "interrupted")


def _expires_before_retry(job: Document, report: Document) -> bool:
    """Report whether a failed task expires during its backoff. Only the master sees that, so nothing else logs it."""
    if "expires_in" not in job or report["outcome"] not in _FAILURES:
        return False
    backoff = job.get("first_backoff" if report.get("progressed") else "backoff", 0)
    delay = seconds(report.get("retry_after", 0)) or backoff
    return bool(seconds(report.get("took", 0)) + delay + _RETRY_LATENCY >= job["expires_in"])


def _log(job: Document, report: Document, ending: _Ending, masked_traceback: str) -> None:
    # The attempt has ended, so a handler's output and submits do not belong to it.
    captured.set(None)
    running_job.set(None)
    running_parent.set(None)
    outcome, error = report["outcome"], None if ending.has_secrets else ending.error
    is_retried = _is_retried(job, report)
    is_failure = outcome in _FAILURES or ending.error is not None or (outcome == "interrupted" and not is_retried)
    if not is_failure and was_submitted_by_log_handler(job):  # The entry would submit the next such task.
        return
    text = "succeeded" if outcome == "done" else outcome.replace("_", " ")
    text += f": {report['error']}" if "error" in report else ""
    details = f"attempt {job['attempt']}" + (f", {seconds(report['took']):.3f}s" if "took" in report else "")
    level = _LEVELS.get(outcome, logging.WARNING)
    if is_retried and _expires_before_retry(job, report):
        is_retried, details = False, f"{details}, no time left for a retry"
    elif is_retried:
        details += ", will be retried"
    if is_failure:
        level = logging.WARNING if is_retried else logging.ERROR
        text = text if error is not None else f"{text}\n{masked_traceback}".rstrip()
        for observer in failure_observers:
            with _surviving_errors():
                observer(FailedAttempt(job["task"], job["handler"], job["attempt"], text, error, is_retried))
    summary, newline, rest = text.partition("\n")
    name = f"{job['task']}.{job['index']}" if "index" in job else job["task"]
    with _surviving_errors():
        arguments = name, job["handler"], summary, details, newline + rest
        _logger().log(level, "%s (%s) %s (%s)%s", *arguments, exc_info=error, extra=record_fields(job))


@contextlib.contextmanager
def _surviving_errors() -> Iterator[None]:
    try:
        yield
    except Exception:  # A broken handler must not replace the task's outcome.
        traceback.print_exc()
