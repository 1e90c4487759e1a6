"""OpenTelemetry: call `instrument()` in every process that submits or runs tasks."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from opentelemetry import context, metrics, propagate, trace

from .. import __version__
from .._context import monitoring
from .._context.job import Job, middlewares
from .._values.outcome import class_name

__all__ = ["instrument"]

_provider: trace.TracerProvider | None = None
_tracer: trace.Tracer = trace.NoOpTracer()


def instrument(tracer_provider: trace.TracerProvider | None = None) -> None:
    """Record a span for each attempt, as a child of the span that was current at the submit.

    The default is the global provider, which can be set later. A further call only replaces the provider.
    """
    global _provider, _tracer
    _provider, _tracer = tracer_provider, trace.get_tracer("mwqueue", __version__, tracer_provider)
    if _trace_attempt not in middlewares:
        middlewares.insert(0, _trace_attempt)
        monitoring.trace_sources.append(_trace_headers)
        monitoring.flushers.extend([_flush_spans, _flush_metrics])


def _trace_headers() -> dict[str, str]:
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return headers


@contextlib.contextmanager
def _trace_attempt(job: Job) -> Iterator[None]:
    attributes: dict[str, str | int] = {
        "messaging.system": "mw",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": job.queue,
        "messaging.message.id": job.task_id,
        "mw.handler": job.handler,
        "mw.attempt": job.attempt,
    }
    if job.position is not None:
        attributes["mw.index"] = job.position + 1
        attributes["mw.position"] = job.position
    token = context.attach(propagate.extract(monitoring.trace_headers(job.labels), context.Context()))
    try:
        with _tracer.start_as_current_span(
            f"process {job.handler}",
            kind=trace.SpanKind.CONSUMER,
            attributes=attributes,
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            try:
                yield
            except BaseException as error:
                if monitoring.is_failure(error):
                    _record_failure(span, job, error)
                raise
    finally:
        context.detach(token)


def _record_failure(span: trace.Span, job: Job, error: BaseException) -> None:
    span.set_attribute("error.type", class_name(error))
    span.set_status(trace.StatusCode.ERROR, class_name(error))
    if not job.secrets:  # The exception's text could contain a secret.
        span.record_exception(error)


def _flush_spans() -> None:
    _flush(_provider or trace.get_tracer_provider())


def _flush_metrics() -> None:
    _flush(metrics.get_meter_provider())


def _flush(provider: object) -> None:
    if force_flush := getattr(provider, "force_flush", None):  # Only the SDK's providers have this method.
        force_flush()
