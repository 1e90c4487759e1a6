"""A Django app that creates a task exactly if a database transaction commits. See docs/guides/outbox.md.

Add "mwqueue.outbox" to INSTALLED_APPS, and run `python manage.py mw_relay`.
"""

from __future__ import annotations

from typing import Any

from .._api.task import Call
from .._base.options import reject_call_name

__all__ = ["enqueue", "flush"]

# Django imports this module before it can load models, so the functions import them.


def enqueue(call: Call[Any], /, *, using: str | None = None) -> str:
    """Add a call to the current transaction of the database `using`, and return the task's idempotency key.

    `attach(f"key={key}")` finds the task once a relay has submitted it.
    Without `using`, the database is "default", and a transaction of another database raises
    `TransactionManagementError`. A function with `durable=True` can enqueue only inside a step.
    """
    from django.db.transaction import TransactionManagementError

    from ._table import foreign_transactions, insert

    if not isinstance(call, Call):
        raise TypeError(f"enqueue needs a call such as function.prepare(...), not {call!r}")
    reject_call_name(call._request, "the outbox")
    if not using and (others := foreign_transactions()):
        raise TransactionManagementError(
            f"the outbox of the database 'default' cannot join the transaction of {others[0]!r}; "
            f"pass using={others[0]!r} and run a relay for that database, "
            "or pass using='default' to enqueue the task even if that transaction rolls back"
        )
    return insert(call._request, using or "default")


def flush(*, using: str = "default") -> None:
    """Submit the rows that are due, for tests. Raises `mwqueue.Error` if any of them stays in the table.

    In the inline mode, this function runs the tasks.
    """
    from .._api.client import installed_client
    from .._base.errors import Error
    from .._inline.backend import InlineBackend
    from ._relay import relay_batch
    from ._table import unpark_stranded

    unpark_stranded(using)
    while rows := relay_batch(using):
        if errors := [f"outbox row {row.id}: {row.error}" for row in rows if row.error]:
            raise Error("; ".join(errors))
    if (client := installed_client()) and isinstance(backend := client._backend, InlineBackend):
        backend.raise_pending()
