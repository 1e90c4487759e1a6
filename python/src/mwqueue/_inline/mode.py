"""The client of the inline mode, and `inline`, which installs it."""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections.abc import Iterator
from typing import TypeVar

from .._api.client import Client, installed_client, set_default_client
from .._api.handle import Decoder, Handle
from .._base.http import Document
from .._context.helper_threads import to_thread
from .._context.job import Job, running_job
from .._replay.declared.journal import recording_effects
from .backend import InlineBackend
from .loops import is_on_task_loop

T = TypeVar("T")


class _InlineClient(Client):
    _is_inline = True

    def __init__(self, raise_errors: bool) -> None:
        self._own_backend, self._follows_attempt = InlineBackend(raise_errors), False
        self._turns: weakref.WeakKeyDictionary[Job, asyncio.Lock] = weakref.WeakKeyDictionary()

    async def _asubmit(self, request: Document, decoder: Decoder[T]) -> Handle[T]:
        if not (job := running_job.get()) or not is_on_task_loop() or recording_effects():
            return await super()._asubmit(request, decoder)
        # The child needs the event loop, because it may share a connection pool with its parent.
        async with self._turns.setdefault(job, asyncio.Lock()):
            return await to_thread(self._submit, request, decoder)


def is_inline() -> bool:
    """Report whether the inline mode is active."""
    return isinstance(installed_client(), _InlineClient)


@contextlib.contextmanager
def inline(*, raise_errors: bool = False) -> Iterator[Client]:
    """Run submitted functions immediately in this process, for unit tests.

    Arguments, results and errors are encoded as on a cluster, and middleware and retries apply.
    Delays, timeouts and resource options are ignored. A durable function stays suspended in
    its waits; waiting for its result skips its sleeps and timeouts, and those of the tasks that it waits for.

    With `raise_errors`, a task's final failure raises the task's own exception from the submit, so that a test
    notices the failure of a task whose result nobody reads.
    """
    client = _InlineClient(raise_errors)
    previous = set_default_client(client)
    try:
        yield client
    finally:
        set_default_client(previous)
