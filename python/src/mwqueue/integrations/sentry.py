"""Sentry: `sentry_sdk.init(integrations=[MwIntegration()])`, in every process that submits or runs tasks."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING

import sentry_sdk
from sentry_sdk.integrations import Integration
from sentry_sdk.scope import add_global_event_processor
from sentry_sdk.utils import event_from_exception

from .._context import monitoring
from .._context.job import Job, middlewares

if TYPE_CHECKING:
    from sentry_sdk.types import Event, Hint

__all__ = ["MwIntegration"]

_BAGGAGE = "sentry-baggage"  # OpenTelemetry has a header "baggage" too.


class MwIntegration(Integration):
    """Gives each attempt its own scope and transaction, and reports the failures that are not retried.

    With `propagate_traces`, a task continues the trace of the code that has submitted it.
    """

    identifier = "mwqueue"

    def __init__(self, *, propagate_traces: bool = True) -> None:
        self.propagate_traces = propagate_traces

    @staticmethod
    def setup_once() -> None:
        """Register the hooks. Sentry calls this method."""
        middlewares.insert(0, _trace_attempt)
        monitoring.trace_sources.append(_trace_headers)
        monitoring.failure_observers.append(_capture)
        monitoring.flushers.append(sentry_sdk.flush)
        add_global_event_processor(_drop_logged_failure)


def _integration() -> MwIntegration | None:
    found = sentry_sdk.get_client().get_integration(MwIntegration)
    return found if isinstance(found, MwIntegration) else None


def _trace_headers() -> dict[str, str]:
    integration = _integration()
    if not integration or not integration.propagate_traces:
        return {}
    headers = {"sentry-trace": sentry_sdk.get_traceparent(), _BAGGAGE: sentry_sdk.get_baggage()}
    return {name: value for name, value in headers.items() if value}


@contextlib.contextmanager
def _trace_attempt(job: Job) -> Iterator[None]:
    if not _integration():
        yield
        return
    received = monitoring.trace_headers(job.labels)
    headers = {"sentry-trace": received.get("sentry-trace", ""), "baggage": received.get(_BAGGAGE, "")}
    with sentry_sdk.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_tags({"mw.task_id": job.task_id, "mw.handler": job.handler, "mw.queue": job.queue})
        scope.set_context("mw", {"attempt": job.attempt, "position": job.position, "worker": job.worker})
        transaction = sentry_sdk.continue_trace(
            headers, op="queue.process", name=job.handler, source="task", origin="auto.queue.mwqueue"
        )
        transaction.set_data("messaging.system", "mw")
        transaction.set_data("messaging.destination.name", job.queue)
        transaction.set_data("messaging.message.id", job.task_id)
        transaction.set_data("messaging.message.retry.count", job.attempt - 1)
        transaction.set_status("ok")
        sampling = {"mw_job": {"handler": job.handler, "queue": job.queue}}
        # The inner scope keeps the transaction as its span, so the event of a failure refers to that span.
        with sentry_sdk.start_transaction(transaction, custom_sampling_context=sampling), sentry_sdk.new_scope():
            try:
                yield
                return
            except BaseException as error:
                if monitoring.is_failure(error):
                    raise
                pause = error
        raise pause  # Inside the transaction, any exception would mark it as failed.


def _capture(failure: monitoring.FailedAttempt) -> None:
    if not _integration() or failure.is_retried:
        return
    tags = {"mw.task_id": failure.task_id, "mw.handler": failure.handler}
    if failure.error:
        options, mechanism = sentry_sdk.get_client().options, {"type": "mwqueue", "handled": False}
        event, hint = event_from_exception(failure.error, client_options=options, mechanism=mechanism)
        sentry_sdk.capture_event(event, hint, tags=tags)
        return
    summary, _, traceback = failure.text.partition("\n")
    kind = ":".join(summary.split(":")[:2])  # without an exception's message, which varies
    # With "threads", the option attach_stacktrace does not upload the worker's variables, which include secrets.
    event = {"message": f"{failure.handler} {summary}", "level": "error", "threads": {"values": []}}
    fingerprint = ["mwqueue", failure.handler, kind]
    sentry_sdk.capture_event(event, tags=tags, extras={"traceback": traceback}, fingerprint=fingerprint)


def _drop_logged_failure(event: Event, hint: Hint) -> Event | None:
    """Drop the second event of a failure, which Sentry's logging integration creates."""
    record = hint.get("log_record")
    is_duplicate = record and record.name == "mwqueue.task" and hasattr(record, "mw_task_id") and _integration()
    return None if is_duplicate else event
