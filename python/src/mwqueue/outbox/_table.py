"""The statements on the outbox table."""

from __future__ import annotations

import os
from collections.abc import Sequence
from datetime import timedelta

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.db.models import F, OuterRef, Q, Subquery
from django.db.models.functions import Now

from .._codec import encode
from .._http import Document
from .._options import format_duration
from .._submit_hooks import run_hooks
from ._recovery import KEY_PREFIX, LEASE, key_of, lifetime
from .models import Row

RETRY_DELAY = 2.0
_BATCH_ROWS = 64


def insert(request: Document, using: str, backend: str = "") -> str:
    """Add a request to the current transaction, and return its idempotency key."""
    if (vendor := connections[using].vendor) not in ("postgresql", "sqlite"):
        raise ImproperlyConfigured(f"the outbox needs PostgreSQL or SQLite, but the database {using!r} is {vendor}")
    order_key = f"order:{request['order-key']}" if request.get("order-key") else ""
    if "key" in request or "unique" in request:  # The first of these rows wins the key, or with debouncing the last.
        order_key = order_key or f"key:{key_of(request):.200}"
    else:
        key_for = format_duration(getattr(settings, "MW_OUTBOX_KEY_FOR", "1h"), "MW_OUTBOX_KEY_FOR")
        request = {"key": KEY_PREFIX + os.urandom(16).hex(), "key-for": key_for, **request}
        if lifetime(request) < 4 * LEASE:
            raise ValueError(f'key_for or MW_OUTBOX_KEY_FOR is {request["key-for"]!r}, must be at least "2m"')
    final = run_hooks(request)
    Row.objects.using(using).create(
        task=encode(final),
        key=key_of(final)[:200],
        order_key=order_key,
        backend=backend,
        hook_labels=sorted(set(final.get("label", ())).difference(request.get("label", ()))),
        due_at=Now(),
    )
    return key_of(final)


def claim(using: str) -> list[Row]:
    """Lease the next rows. Only the oldest row of each order key is due. A row's `age` is the time since `sent_at`."""
    rows, token = Row.objects.using(using), os.urandom(16).hex()
    oldest = rows.filter(order_key=OuterRef("order_key")).order_by("id").values("id")[:1]
    due = rows.filter(Q(order_key="") | Q(id=Subquery(oldest)), failed=False, due_at__lte=Now())
    if not due.exists():  # An idle relay must not take SQLite's write lock.
        return []
    batch = due.order_by("due_at", "id").select_for_update(skip_locked=True).values_list("id", flat=True)[:_BATCH_ROWS]
    if connections[using].vendor == "sqlite":  # SQLite does not wait for the write lock after a read in a transaction.
        batch = list(batch)
    with transaction.atomic(using):
        ids = list(batch)
        due.filter(id__in=ids).update(claim=token, due_at=Now() + timedelta(seconds=LEASE))
    return list(rows.filter(id__in=ids, claim=token).annotate(age=Now() - F("sent_at")).order_by("id"))


def mark_sent(using: str, rows: Sequence[Row]) -> None:
    """Record that rows are about to be submitted. Raises `TimeoutError` if another relay has claimed any of them."""
    with transaction.atomic(using):
        for holder in {row.prior_holder for row in rows}:
            ids = [row.id for row in rows if row.prior_holder == holder]
            claimed = Row.objects.using(using).filter(id__in=ids, claim=rows[0].claim)
            if claimed.update(sent_at=Now(), prior_holder=holder) < len(ids):
                raise TimeoutError("the relay's claim has expired")


def delete(using: str, rows: Sequence[Row]) -> None:
    Row.objects.using(using).filter(id__in=[row.id for row in rows]).delete()


def release(using: str, row: Row, *, was_refused: bool) -> None:
    """Store a row's error. If `was_refused` is true, its submit had no effect."""
    Row.objects.using(using).filter(id=row.id, claim=row.claim).update(
        claim="",
        due_at=Now() + timedelta(seconds=RETRY_DELAY),
        failed=row.failed,
        error=row.error.replace("\0", ""),
        order_key=row.order_key,
        sent_at=None if was_refused else F("sent_at"),
    )
