"""The statements on the outbox table."""

from __future__ import annotations

import contextlib
import functools
import json
import os
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, Concatenate, ParamSpec, TypeVar

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.db.models import F, OuterRef, Q, Subquery
from django.db.models.functions import Now

from .._api.client import installed_client
from .._base.http import Document
from .._base.options import format_duration
from .._context.registry import resolve_names
from .._inline.validation import size_problems
from .._remote.submit_hooks import run_hooks
from .._replay.declared.journal import recording
from .._values.codec import encode
from ._recovery import KEY_PREFIX, LEASE, key_of, lifetime, queue_of
from .models import Row

P = ParamSpec("P")
T = TypeVar("T")

RETRY_DELAY = 2.0
_BATCH_ROWS = 64
_PARK_ROWS = 10_000
_POSTPONE_ROWS = 500

# internal/ops/outbox/parking.go explains parked and stranded rows.
_STRANDED = """WITH RECURSIVE waiting (name) AS (
    SELECT MIN(order_key) FROM {0} WHERE parked UNION ALL
    SELECT (SELECT MIN(order_key) FROM {0} WHERE parked AND order_key > name) FROM waiting WHERE name IS NOT NULL),
heads (head) AS (SELECT (SELECT MIN(id) FROM {0} WHERE order_key = name) FROM waiting WHERE name IS NOT NULL)
SELECT head FROM heads WHERE (SELECT parked FROM {0} WHERE id = head)"""


def open_transactions() -> list[str]:
    """Return the aliases of the databases on which the application has begun a transaction."""
    return [each.alias for each in connections.all(initialized_only=True) if _in_transaction(each)]


def foreign_transactions() -> list[str]:
    """Return the aliases of the databases whose transactions can roll back without that of "default"."""
    aliases = open_transactions()
    if "default" in aliases:
        return [alias for alias in aliases if alias != "default" and not _is_request_wide(connections[alias])]
    return aliases


def _is_request_wide(connection: Any) -> bool:
    """Report whether the only transaction is that of ATOMIC_REQUESTS, which Django begins on each such database."""
    blocks = [block for block in connection.atomic_blocks if not block._from_testcase]
    return bool(connection.settings_dict["ATOMIC_REQUESTS"]) and len(blocks) == 1


def _in_transaction(connection: Any) -> bool:
    if connection.in_atomic_block:  # Django's TestCase begins a transaction on every database.
        return not all(block._from_testcase for block in connection.atomic_blocks)
    return connection.connection is not None and not connection.get_autocommit()


def insert(request: Document, using: str, backend: str = "") -> str:
    """Add a request to the current transaction of a database, and return its idempotency key."""
    if (vendor := connections[using].vendor) not in ("postgresql", "sqlite"):
        raise ImproperlyConfigured(f"the outbox needs PostgreSQL or SQLite, but the database {using!r} is {vendor}")
    _check_replay(request)
    client = installed_client()  # In the inline mode, `flush` runs the row in this process.
    request = resolve_names(request, client is not None and client._is_inline)
    order_key = f"order:{request['order-key']}" if request.get("order-key") else ""
    if "key" in request or "unique" in request:  # The first of these rows wins the key, or with debouncing the last.
        order_key = order_key or f"key:{key_of(request):.200}"
    else:
        key_for = format_duration(getattr(settings, "MW_OUTBOX_KEY_FOR", "1h"), "MW_OUTBOX_KEY_FOR")
        request = {"key": KEY_PREFIX + os.urandom(16).hex(), "key-for": key_for, **request}
        if lifetime(request) < 4 * LEASE:
            raise ValueError(f'key_for or MW_OUTBOX_KEY_FOR is {request["key-for"]!r}, must be at least "2m"')
    final = run_hooks(request)
    if problem := next(size_problems(final), None):  # The row would fail after the commit.
        raise ValueError(problem)
    Row.objects.using(using).create(
        task=encode(final),
        key=key_of(final)[:200],
        order_key=order_key,
        backend=backend,
        hook_labels=sorted(set(final.get("label", ())).difference(request.get("label", ()))),
        due_at=Now(),
    )
    return key_of(final)


def _check_replay(request: Document) -> None:
    """Refuse an enqueue that every replay of the running task would repeat."""
    handler = request.get("handler", "a command")
    if journal := recording():
        raise journal.refuse(
            f"every replay would repeat the outbox enqueue of {handler} outside a step; "
            "move the enqueue and its whole transaction into one step, or use submit"
        )


def _read_committed(function: Callable[Concatenate[str, P], T]) -> Callable[Concatenate[str, P], T]:
    """Run a relay's statements at READ COMMITTED on PostgreSQL, whatever the project's isolation level is.

    At a stricter level, relays would abort each other's transactions and the application's transactions.
    """

    @functools.wraps(function)
    def run(using: str, /, *args: P.args, **kwargs: P.kwargs) -> T:
        connection = connections[using]
        if connection.vendor != "postgresql" or connection.in_atomic_block:  # A test can flush in a transaction.
            return function(using, *args, **kwargs)
        with transaction.atomic(using):
            with connection.cursor() as cursor:
                cursor.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
            return function(using, *args, **kwargs)

    return run


@_read_committed
def claim(using: str) -> list[Row]:
    """Lease the next rows. Only the oldest row of each order key is due. A row's `age` is the time since `sent_at`."""
    rows, token = Row.objects.using(using), os.urandom(16).hex()
    oldest = rows.filter(order_key=OuterRef("order_key")).order_by("id").values("id")[:1]
    is_first = Q(order_key="") | Q(id=Subquery(oldest))
    due = rows.filter(failed=False, parked=False, due_at__lte=Now()).order_by("due_at", "id")
    if not (front := list(due.values_list("id", flat=True)[:_BATCH_ROWS])):
        return []  # An idle relay must not take SQLite's write lock.
    must_park = rows.filter(~is_first, id__in=front).exists()
    while must_park:
        must_park = len(_update_first(due.filter(~is_first), _PARK_ROWS, parked=True)) == _PARK_ROWS
    ids = _update_first(due.filter(is_first), _BATCH_ROWS, claim=token, due_at=Now() + timedelta(seconds=LEASE))
    return list(rows.filter(id__in=ids, claim=token).annotate(age=Now() - F("sent_at")).order_by("id"))


def _update_first(rows: Any, count: int, **fields: object) -> list[int]:
    """Update the first unlocked rows of a query, and return their IDs. SQLite skips a row that has just changed."""
    batch = rows.select_for_update(skip_locked=True).values_list("id", flat=True)[:count]
    if connections[rows.db].vendor == "sqlite":  # It does not wait for the write lock after a read in a transaction.
        batch = list(batch)
    with transaction.atomic(rows.db):
        ids = list(batch)
        rows.filter(id__in=ids).update(**fields)
    return ids


def postpone(using: str, backend: str, queues: set[str]) -> None:
    """Delay the due rows of full queues. internal/ops/outbox/full_queues.go explains the rules."""
    after: int | None = 0
    while after is not None:
        after = _postpone_page(using, backend, queues, after)


@_read_committed
def _postpone_page(using: str, backend: str, queues: set[str], after: int) -> int | None:
    """Return the last ID that was read, or None at the end of the table."""
    rows = Row.objects.using(using).filter(backend=backend, failed=False, parked=False)
    unsent = rows.filter(due_at__lte=Now(), sent_at=None).order_by("id")
    page, ids = list(unsent.filter(id__gt=after).values_list("id", "task")[:_POSTPONE_ROWS]), []
    for row_id, task in page:
        with contextlib.suppress(ValueError, TypeError, RecursionError):  # A claim reports a damaged row.
            if queue_of({**json.loads(task)}) in queues:
                ids.append(row_id)
    if ids:
        _update_first(unsent.filter(id__in=ids), _POSTPONE_ROWS, due_at=Now() + timedelta(seconds=RETRY_DELAY))
    return int(page[-1][0]) if len(page) == _POSTPONE_ROWS else None


@_read_committed
def unpark_stranded(using: str) -> None:
    """Release the parked rows that have no predecessor."""
    with connections[using].cursor() as cursor:
        cursor.execute(_STRANDED.format(Row._meta.db_table))
        ids = [head for (head,) in cursor.fetchmany(_PARK_ROWS)]
    Row.objects.using(using).filter(id__in=ids).update(parked=False)


def _unpark_next(using: str, row: Row) -> None:
    """Release the successor of a row, which must still have its order key in the table."""
    rows = Row.objects.using(using)
    order_key = rows.filter(id=row.id).exclude(order_key="").values("order_key")[:1]
    successor = rows.filter(order_key=Subquery(order_key), id__gt=row.id).order_by("id").values("id")[:1]
    rows.filter(id=Subquery(successor)).update(parked=False)


@_read_committed
def mark_sent(using: str, rows: Sequence[Row]) -> None:
    """Record that rows are about to be submitted. Raises `TimeoutError` if another relay has claimed any of them."""
    with transaction.atomic(using):
        for holder in {row.prior_holder for row in rows}:
            ids = [row.id for row in rows if row.prior_holder == holder]
            claimed = Row.objects.using(using).filter(id__in=ids, claim=rows[0].claim)
            if claimed.update(sent_at=Now(), prior_holder=holder) < len(ids):
                raise TimeoutError("the relay's claim has expired")


@_read_committed
def delete(using: str, rows: Sequence[Row]) -> None:
    with transaction.atomic(using):
        for row in rows:
            if row.order_key:
                _unpark_next(using, row)
        Row.objects.using(using).filter(id__in=[row.id for row in rows]).delete()


@_read_committed
def release(using: str, row: Row, *, was_refused: bool) -> None:
    """Store a row's error. If `was_refused` is true, its submit had no effect."""
    with transaction.atomic(using):
        if row.failed and not row.order_key:
            _unpark_next(using, row)
        Row.objects.using(using).filter(id=row.id, claim=row.claim).update(
            claim="",
            due_at=Now() + timedelta(seconds=RETRY_DELAY),
            failed=row.failed,
            error=row.error.replace("\0", ""),
            order_key=row.order_key,
            sent_at=None if was_refused else F("sent_at"),
        )
