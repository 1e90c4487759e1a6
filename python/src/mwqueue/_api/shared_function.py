"""Sends a large pickled function once for all tasks of an `Executor.map`.

A carrier task, which makes no call, has the function in its payload. The other tasks have a small pickle that
downloads the function. They depend on the carrier, because the master keeps a task until its dependents finish.
"""

from __future__ import annotations

import base64
import dataclasses
import functools
import hashlib
import time
from collections.abc import Callable
from typing import Any

from .._base.http import Document, Transport
from .._context.job import current_job
from .._remote.backend import Backend
from .._running import pickled
from .client import Client

MIN_BYTES = 64 << 10  # A smaller function costs less than the additional task.

# A carrier has no unfinished dependent while the executor delays its submits, so an old carrier may be deleted.
_RENEW_SECONDS = 60.0
_CARRIER_FIELDS = ("handler", "queue", "priority", "on", "constraint", "label")


class SharedFunction:
    """A pickled function, and the task that currently carries it."""

    def __init__(self, backend: Backend, fields: Document, function: str) -> None:
        self._backend = backend
        self._digest = hashlib.sha256(function.encode()).hexdigest()
        self._request = {name: fields[name] for name in _CARRIER_FIELDS if name in fields}
        self._request["name"] = "function of Executor.map"
        self._request["run"] = {**pickled.payload(pickled.dumps(None), [], {}), "shared": function}
        self._store()

    def _store(self) -> None:
        task_id = self._backend.submit_one(self._request)["id"]
        self._carrier = task_id, pickled.dumps(_Download(task_id, self._digest))
        self._stored_at = time.monotonic()

    def renew(self) -> None:
        """Submit another carrier if the current carrier is old."""
        if time.monotonic() - self._stored_at > _RENEW_SECONDS:
            self._store()

    def attach_to(self, request: Document) -> Document:
        """Return a task request that calls the function."""
        task_id, download = self._carrier
        dependencies = [*request.get("after-any", ()), task_id]
        return {**request, "after-any": dependencies, "run": {**request["run"], "function": download}}


@dataclasses.dataclass(frozen=True)
class _Download:
    """Unpickles as the function that a carrier has."""

    task_id: str
    digest: str

    def __reduce__(self) -> tuple[Callable[[str, str], Any], tuple[str, str]]:
        # cloudpickle copies the code of a local function, so the pickle depends only on the name `download`.
        def load(task_id: str, digest: str) -> Any:
            import pickle

            from mwqueue._api.shared_function import download

            return pickle.loads(download(task_id, digest))

        return load, (self.task_id, self.digest)


@functools.lru_cache(maxsize=2)
def download(task_id: str, digest: str) -> bytes:
    """Return a carrier's function. Tasks share only the pickle, so no task sees another task's changes."""
    http = Client()._backend.http
    # The worker's MW_TOKEN can belong to another owner.
    login = dataclasses.replace(http.login, token=current_job()._job.get("token") or http.login.token)
    transport = Transport(login, http.retry_for, outlasts_proxy=True)
    function: str = transport.call("GET", f"/tasks/{task_id}/payload").get("shared", "")
    if hashlib.sha256(function.encode()).hexdigest() != digest:
        raise ValueError(f"{task_id} does not have the function of this call")
    return base64.b64decode(function)
