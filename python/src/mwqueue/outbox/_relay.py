"""The relay. internal/ops/outbox/relay.go describes the protocol."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from django import db
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from .._api.client import Client, default_client
from .._base.errors import APIError, Error, KeyUsed, NotFound
from .._base.http import Document, within
from .._inline.backend import InlineBackend
from .._remote.key_conflicts import resubmit
from . import _table
from ._recovery import KEY_PREFIX, LEASE, Verdict, decide, has_own_key, key_of, lifetime, queue_of
from .models import Row

_log = logging.getLogger("mwqueue.outbox")
_POLL_INTERVAL = 0.1
_FINAL_STATUSES = (400, 403, 404, 409, 410, 413, 422)


def run(using: str, is_stopped: Callable[[], bool]) -> None:
    """Relay rows until `is_stopped` returns true."""
    next_unpark = time.monotonic()
    while not is_stopped():
        try:
            if time.monotonic() >= next_unpark:
                _table.unpark_stranded(using)
                next_unpark = time.monotonic() + _table.RETRY_DELAY
            if all(row.error for row in relay_batch(using)):
                time.sleep(_POLL_INTERVAL)
        except db.Error as error:
            _log.warning("cannot relay the outbox; retrying: %s", error)
            db.connections[using].close()
            time.sleep(_table.RETRY_DELAY)


def relay_batch(using: str) -> list[Row]:
    """Deliver one batch, and return its rows. A row has an `error` if it stays in the table."""
    began = time.time()  # The wall clock also advances while the machine is suspended.
    deliveries = [_Delivery(row) for row in _table.claim(using)]
    for backend in {each.row.backend for each in deliveries}:
        batch = [each for each in deliveries if each.row.backend == backend]
        try:
            client = import_string("django.tasks.task_backends")[backend].client if backend else default_client()
            if isinstance(inline := client._backend, InlineBackend):
                _run_inline(inline, batch)
            else:
                with within(began + LEASE - time.time()):
                    _Sender(client, using, began).deliver(batch)
        except (Error, TimeoutError, ImproperlyConfigured) as error:
            for each in _pending(batch):
                each.row.error = str(error) or repr(error)
    if delivered := [each.row for each in deliveries if each.verdict is Verdict.DELIVERED]:
        _table.delete(using, delivered)
    for each in deliveries:
        if each.row.error:
            _table.release(using, each.row, was_refused=each.was_refused)
    for backend in {each.row.backend for each in deliveries if each.is_queue_full}:
        queues = {queue_of(each.request) for each in deliveries if each.is_queue_full and each.row.backend == backend}
        _table.postpone(using, backend, queues)
    if postponed := [each.row for each in deliveries if each.row.error and not each.row.failed]:
        _log.warning("%d outbox rows postponed: %s", len(postponed), postponed[0].error)
    return [each.row for each in deliveries]


class _Delivery:
    """A claimed row and its progress."""

    def __init__(self, row: Row) -> None:
        self.row, self.verdict, self.was_refused = row, Verdict.SEND, False
        self.is_queue_full = False
        self.may_exist = False  # A failed batch may have created the task.
        self.request: Document = {}
        row.error = ""
        try:
            self.request = {**json.loads(row.task)}
            self.key = key_of(self.request)
        except (ValueError, TypeError, KeyError, RecursionError) as error:
            self.fail(f"the row is damaged: {error!r}")

    def fail(self, message: str) -> None:
        self.row.failed, self.row.error = True, message
        if self.request.get("order-continue") or self.row.order_key.startswith("key:"):
            self.row.order_key = ""
        _log.error("outbox row %d failed, and stays in the table: %s", self.row.id, message)

    def reject(self, error: APIError) -> None:
        is_proxy_outage = not error.code and error.status != 413
        if error.status in _FINAL_STATUSES and error.code != "unsupported" and not is_proxy_outage:
            self.fail(str(error))
        else:
            self.row.error, self.was_refused = str(error), error.code == "full"
            full = error._problem.get("full", {})
            self.is_queue_full = full.get("scope") == "queue" and full["wanted"] <= full["limit"]

    def needs_room(self) -> bool:
        """Report whether a submit would create a task, instead of joining a task."""
        return not self.may_exist and not self.row.prior_holder


def _note_created(batch: list[_Delivery], error: APIError) -> None:
    """Mark the rows whose tasks a rejected batch may have created."""
    created = error._problem.get("created") or [{}] * len(batch)
    is_known = error.code == "full" and len(created) == len(batch)
    for position, each in enumerate(batch):
        each.may_exist |= not is_known or bool(created[position].get("id"))


def _pending(batch: list[_Delivery]) -> list[_Delivery]:
    return [each for each in batch if not each.row.error and each.verdict is not Verdict.DELIVERED]


def _run_inline(backend: InlineBackend, batch: list[_Delivery]) -> None:
    for each in _pending(batch):
        try:
            backend.relay(each.request, each.row.hook_labels)
        except APIError as error:
            each.reject(error)
        except Error as error:  # The inline mode cannot run this row, but it may run the others.
            each.row.error = str(error)
        else:
            each.verdict = Verdict.DELIVERED


class _Sender:
    """Delivers rows to one cluster, within one lease."""

    def __init__(self, client: Client, using: str, began: float) -> None:
        self._http, self._using, self._began = client._backend.http, using, began
        self._full_queues: dict[str, APIError] = {}

    def deliver(self, batch: list[_Delivery]) -> None:
        self._holder_of(KEY_PREFIX)  # This probe keeps an outage from putting every row in doubt.
        for each in _pending(batch):
            if each.row.sent_at or has_own_key(each.request):
                self._look_up(each)
        _table.mark_sent(self._using, [each.row for each in _pending(batch) if each.verdict is not Verdict.CONFIRM])
        self._submit([each for each in _pending(batch) if not has_own_key(each.request)])
        for each in _pending(batch):  # A unique key does not make the bisection of a batch safe.
            self._submit([each])

    def _holder_of(self, key: str) -> str:
        try:
            return str(self._http.call("GET", "/keys?key=" + quote(key, safe=""))["id"])
        except NotFound as error:
            if error.code != "no_task":
                raise
            return ""

    def _look_up(self, each: _Delivery) -> None:
        try:
            holder = self._holder_of(each.key)
        except APIError as error:
            each.reject(error)
            return
        if each.row.sent_at:
            each.verdict = decide(each.request, each.row.age.total_seconds(), each.row.prior_holder, holder)
        each.row.prior_holder = holder
        if each.verdict is Verdict.IN_DOUBT:
            each.fail("in doubt: an earlier submit may have created the task, and its idempotency key has expired")

    def _submit(self, batch: list[_Delivery]) -> None:
        for each in batch:
            if (full := self._full_queues.get(queue_of(each.request))) and each.needs_room():
                each.reject(full)
        if not (batch := _pending(batch)):
            return
        try:
            self._store(batch)
        except APIError as error:
            if len(batch) == 1:
                batch[0].reject(error)
                if batch[0].is_queue_full:
                    self._full_queues[queue_of(batch[0].request)] = error
            else:
                _note_created(batch, error)
                self._submit(batch[: len(batch) // 2])
                self._submit(batch[len(batch) // 2 :])
            return
        for each in batch:
            each.verdict = Verdict.DELIVERED

    def _store(self, batch: list[_Delivery]) -> None:
        def post(items: bytes) -> Any:
            # A proxy's page for one row must not block the other rows.
            return self._http.call("POST", "/tasks", b"[%b]" % items, is_shared=True)

        if time.time() - self._began > LEASE:
            raise TimeoutError("the relay's claim has expired")
        body = ",".join(each.row.task for each in batch).encode()
        try:
            post(body)
        except KeyUsed as error:
            if len(batch) > 1:
                raise
            resubmit(self._http, post, body, set(batch[0].row.hook_labels), error)
        finally:
            for each in batch:
                if time.time() - self._began > max(2 * LEASE, lifetime(each.request)):
                    _log.error("the relay was frozen during a submit; the task with key %r may exist twice", each.key)
