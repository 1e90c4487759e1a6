"""Parents whose second attempt has a trace, although their first attempt has none."""

import contextlib
import uuid
from collections.abc import Iterator

import mwqueue as mw
from mwqueue._context import monitoring


@contextlib.contextmanager
def tracing() -> Iterator[None]:
    """Give each submit of the block another trace, as an integration does."""
    monitoring.trace_sources.append(lambda: {"traceparent": uuid.uuid4().hex})
    try:
        yield
    finally:
        monitoring.trace_sources.pop()


@mw.task
def labels(_: int = 0) -> dict[str, str]:
    return dict(mw.current_job().labels)


def labels_of_children() -> list[dict[str, str]]:
    job = mw.current_job()
    flow = mw.Workflow()
    step = flow.add(labels)
    with tracing() if job.attempt > 1 else contextlib.nullcontext():
        single, keyed = labels.submit(), labels.options(key=job.task_id).submit()
        array, workflow = labels.map([1]), flow.submit()
    if job.attempt == 1:
        raise mw.Snooze(0)
    return [single.result(), keyed.result(), *array.result(), workflow[step].result()]


@mw.task(retries=1)
def parent() -> list[dict[str, str]]:
    return labels_of_children()


@mw.task(retries=1, durable=True)
def durable_parent() -> list[dict[str, str]]:
    return labels_of_children()
