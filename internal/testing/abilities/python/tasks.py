"""The tasks of the Python scenarios."""

import asyncio
import time
from collections.abc import Generator
from contextvars import ContextVar

import mwqueue as mw

tenant: ContextVar[str] = ContextVar("tenant")


# The integrations are imported on demand, because each scenario starts an interpreter.
def enable_opentelemetry() -> None:
    from mwqueue.integrations.opentelemetry import instrument
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider

    trace.set_tracer_provider(TracerProvider())
    instrument()


def enable_sentry() -> None:
    import sentry_sdk
    from mwqueue.integrations.sentry import MwIntegration

    # Without a DSN, Sentry sends nothing.
    sentry_sdk.init(dsn="", integrations=[MwIntegration()], default_integrations=False, traces_sample_rate=1)


@mw.task
def opentelemetry_trace_id() -> str:
    from opentelemetry import trace

    return trace.format_trace_id(trace.get_current_span().get_span_context().trace_id)


@mw.task
def sentry_trace_id() -> str:
    import sentry_sdk

    span = sentry_sdk.get_current_span()
    assert span
    return span.trace_id


@mw.middleware
def set_tenant(job: mw.Job) -> Generator[None]:
    tenant.set(job.labels.get("tenant", ""))
    yield


@mw.task
def double(n: int) -> int:
    print("doubling", n)
    return 2 * n


@mw.task
def listed(n: int) -> int:
    return 2 * n


@mw.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@mw.task
def read_after() -> dict[str, object]:
    return {name: mw.current_job().result_of(name) for name in ("double", "failed")}


@mw.task
async def block() -> None:
    mw.progress(0.5, "halfway")
    await asyncio.Event().wait()


@mw.task(retries=5, backoff="1ms")
def give_up() -> None:
    if mw.current_job().attempt < 3:
        raise RuntimeError("try again")
    raise mw.Permanent("give up")


@mw.task
def approve(task_id: str) -> None:
    mw.send(task_id, "approval", "the schedule", key="once")


@mw.task(retries=1, backoff="1ms")
def parent() -> dict[str, bool]:
    """Snooze and then fail. Report whether the third attempt has received a child of the first attempt."""
    usual = double.submit(1)
    with mw.without_reuse():
        fresh = double.submit(2)
    marker = double.options(key="end-of-first-attempt").submit(3)
    if mw.current_job().attempt == 1:
        raise mw.Snooze(0)
    if mw.current_job().attempt == 2:
        if not usual.id < marker.id < fresh.id:
            raise mw.Permanent("a snooze must keep only the usual child")
        raise RuntimeError("try again")
    return {"afterFailure": usual.id < marker.id}


@mw.task(durable=True)
def order() -> str:
    mw.publish_state("pending")
    approver = mw.receive("approval", returns=str)
    mw.publish_state("approved")
    return f"approved by {approver}"


@mw.task(durable=True)
def nap() -> dict[str, bool]:
    began = mw.step("time", time.time)
    mw.sleep("nap", "1s")
    return {"sleptSinceStep": time.time() - began > 0.9}


@mw.task(durable=True)
def narrate() -> None:
    """Emit items before, inside and after a step, and cause a replay."""
    mw.emit("question")
    mw.step("answer", mw.emit, "token")
    mw.emit("x" * (64 << 10))
    mw.emit("snoozing")
    if mw.current_job().attempt == 1:
        raise mw.Snooze("1ms")
    mw.emit("end")


@mw.task(durable=True)
def fan_out(numbers: list[int]) -> list[int]:
    return mw.gather(mw.submit_all(double.prepare(n) for n in numbers))


@mw.task(durable=True)
def named_child() -> int:
    child = double.options(call_name="child").submit(mw.current_job().attempt)
    mw.sleep("replay", "1s")
    return child.result()


@mw.task(durable=True)
def supervise() -> None:
    block.submit().result()


@mw.task(durable=True)
def fail_once() -> str:
    """Succeed only with the journal of an earlier task."""
    task_id = mw.current_job().task_id
    if mw.step("id", lambda: task_id) == task_id:
        raise RuntimeError("resume this task")
    return "reused the step"


@mw.task(handler="own_name")
def own_name() -> str:
    return mw.current_job().handler


@mw.task(handler="read_note")
def read_note() -> str:
    return mw.current_job().labels["note"]


@mw.task
def read_tenant() -> str:
    return tenant.get()
