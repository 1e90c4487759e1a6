"""Names the step and the try that emit an item."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar

from ..._base.http import Document
from ..._context.job import running_job
from ..._context.journal import Key

_running_try = ContextVar("mwqueue.try", default=1)


@contextlib.contextmanager
def trying(number: int) -> Iterator[None]:
    """Give the block's items the number of a step's try."""
    token = _running_try.set(number)
    try:
        yield
    finally:
        _running_try.reset(token)


def step_fields(key: Key) -> Document:
    """Return the fields of an item that a running call emits."""
    if key.kind != "step":
        return {}
    return {"step": key.name if key.n == 1 else f"{key.name}#{key.n}", "try": _running_try.get()}


def end_step() -> None:
    """Record that the running try has succeeded."""
    if job := running_job.get():
        job._emitter.end_step()
