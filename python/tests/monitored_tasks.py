"""Tasks with Sentry and OpenTelemetry. Like real exporters, the ones here send nothing until they are flushed."""

import asyncio
import contextlib
import json
import logging
import os
import signal
import threading
import time
from pathlib import Path

import sentry_sdk
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import mwqueue as mw
from mwqueue.integrations.opentelemetry import instrument
from mwqueue.integrations.sentry import MwIntegration

RECORDS = Path(os.environ["RECORDS"])


def record(name, line):
    with open(RECORDS / name, "a") as file:
        file.write(line + "\n")


class Transport(sentry_sdk.transport.Transport):
    def __init__(self):
        super().__init__()
        self.events = []

    def capture_envelope(self, envelope):
        if event := envelope.get_event() or envelope.get_transaction_event():
            self.events.append(event)

    def flush(self, timeout, callback=None):
        while self.events:
            record("sentry", json.dumps(self.events.pop(0)))


class Exporter(InMemorySpanExporter):
    def export(self, spans):
        for span in spans:
            record("spans", span.to_json(indent=None))
        return super().export(spans)


sentry_sdk.init(
    transport=Transport(),
    integrations=[MwIntegration()],
    auto_enabling_integrations=False,
    traces_sample_rate=1,
    attach_stacktrace=True,
)
provider = TracerProvider(shutdown_on_exit=False)
provider.add_span_processor(BatchSpanProcessor(Exporter(), schedule_delay_millis=3_600_000))
instrument()
instrument()
trace.set_tracer_provider(provider)


def identify(user):
    if user:
        sentry_sdk.set_user({"id": user})
        logging.getLogger("shop").warning("serving %s", user)


@mw.task
def fail(user):
    identify(user)
    raise ValueError(user)


arrivals = []


@mw.task
async def fail_together(user, parties):
    identify(user)
    arrivals.append(user)
    while len(arrivals) < parties:
        await asyncio.sleep(0.01)
    raise ValueError(user)


@mw.task
async def await_cancelled():
    helper = asyncio.create_task(asyncio.Event().wait())
    helper.cancel()
    await helper


@mw.task(retries=1)
def retry_and_snooze():
    if mw.current_job().attempt == 1:
        raise mw.Retry("busy", after=0.01)
    if mw.current_job().attempt == 2:
        raise mw.Snooze(0.01)


@mw.task
def slow(user):
    identify(user)
    while True:
        time.sleep(0.01)


@mw.task
def unstoppable():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    sentry_sdk.capture_message("before the kill")
    trace.get_tracer("shop").start_span("before the kill").end()
    with contextlib.suppress(mw.Stopped):  # The stop can arrive before the thread blocks.
        record("started", "")
        threading.Event().wait()
    threading.Event().wait()


@mw.task
def leak():
    raise ValueError(mw.current_job().secrets["TOKEN"])


@mw.task
def trace_ids(_=None):
    return [f"{trace.get_current_span().get_span_context().trace_id:032x}", sentry_sdk.get_traceparent()[:32]]


@mw.task
async def trace_ids_of_child():
    return await (await trace_ids.options(queue=mw.current_job().queue).asubmit()).aresult()


@mw.task(durable=True)
def replay():
    child = trace_ids.options(queue=mw.current_job().queue).submit()
    mw.sleep("pause", 1.5)
    return child.result()


def check_submits(queue):
    """Check that every kind of submit passes both traces on. It runs in its own process, as the hooks are global."""
    task, tracer = trace_ids.options(queue=queue), trace.get_tracer("shop")
    with tracer.start_as_current_span("request"), sentry_sdk.start_transaction(name="request"):
        expected = trace_ids()
        assert task.submit().result() == expected
        assert task.map([1, 2]).result() == [expected] * 2
        assert trace_ids_of_child.options(queue=queue).submit().result() == expected
        assert replay.options(queue=queue).submit().result() == expected
        flow = mw.Workflow()
        step = flow.add(task)
        assert flow.submit()[step].result() == expected
        assert task.options(labels={"note": "x" * 860}).submit().result() == expected  # without the baggage
        for labels in {"note": "x" * 1020}, {f"n{n}": "" for n in range(32)}:
            assert task.options(labels=labels).submit().result()[0] != expected[0]
            flow = mw.Workflow()
            flow.add(task.options(labels=labels))
            flow.submit().result()
        first = task.options(key=queue).submit()
    assert task.options(key=queue).submit().id == first.id
    assert task.submit().result()[0] != expected[0]
    with mw.inline(), tracer.start_as_current_span("test"), sentry_sdk.start_transaction(name="test"):
        assert trace_ids_of_child.submit().result() == trace_ids()


def check_repeated_submits(queue):
    """Check that a submit from another trace, or without one, returns the first task. No worker serves the queue."""
    task, debounced = trace_ids.options(queue=queue), []

    def submit_each_kind():
        handles = []
        for option in "key", "unique":
            handles.append(task.options(**{option: f"{queue}-{option}"}).submit())
            handles.append(task.options(**{option: f"{queue}-{option}-array"}).map([1, 2]))
            flow = mw.Workflow(**{option: f"{queue}-{option}-workflow"})
            flow.add(task)
            handles.append(flow.submit())
        debounced.append(task.options(unique=f"{queue}-debounce", debounce="1h").submit())
        return [handle.id for handle in handles]

    def submit_in_request():
        with trace.get_tracer("shop").start_as_current_span("request"), sentry_sdk.start_transaction(name="request"):
            return submit_each_kind()

    first = submit_in_request()
    assert submit_in_request() == first
    sentry_sdk.get_global_scope().set_client(None)
    assert submit_each_kind() == first
    assert all(replaced.exception(60) for replaced in debounced[:2]) and not debounced[2].done()
