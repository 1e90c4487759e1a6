"""Reports the outcome of the caller's transactions, if the project has several databases."""

from __future__ import annotations

import bisect
import functools
import logging
import os
import threading
import weakref
from collections.abc import Callable
from typing import Any

from django.db import connections

_log = logging.getLogger("mwqueue.outbox")


def other_transactions(using: str, remedy: str) -> list[Any]:
    """Return the connections to other databases whose transactions `watch` can follow.

    Logs a warning if another database has a transaction while `using` has none.
    """
    others = [each for each in connections.all(initialized_only=True) if each.alias != using and _in_transaction(each)]
    if others and not _in_transaction(connections[using]):
        for other in others:
            _warn_once(using, other.alias, remedy)
    # A manual commit runs no hooks, not even those of an atomic block inside its transaction.
    return [each for each in others if each.in_atomic_block and each.commit_on_exit]


def _in_transaction(connection: Any) -> bool:
    """Report whether the application has begun a transaction. Django's TestCase begins one on every database."""
    if connection.in_atomic_block:
        return not all(block._from_testcase for block in connection.atomic_blocks)
    return connection.connection is not None and not connection.get_autocommit()


@functools.cache
def _warn_once(using: str, alias: str, remedy: str) -> None:
    _log.warning(
        "the outbox in the database %r cannot commit atomically with the transaction of the database %r, "
        "so a task can be submitted although that transaction does not commit; %s",
        using,
        alias,
        remedy.format(alias),
    )


def watch(connection: Any, on_commit: Callable[[], None], on_rollback: Callable[[], None]) -> None:
    """Call `on_commit` after a connection's transaction commits, or `on_rollback` if the current block rolls back."""
    hooks = connection.run_on_commit
    if connection.atomic_blocks[0]._from_testcase:  # captureOnCommitCallbacks finds new hooks by their position.
        position, committed = len(hooks), threading.Event()
    else:  # These hooks precede the application's hooks, because a hook that raises discards the later hooks.
        position = bisect.bisect(hooks, False, key=lambda entry: not isinstance(entry[1], _CommitHook))
        committed = hooks[0][1].committed if position else threading.Event()
    pid = os.getpid()

    def on_discard() -> None:
        # Django also discards hooks after a commit, and when a forked process closes the connection.
        if not committed.is_set() and not connection.autocommit and os.getpid() == pid:
            on_rollback()

    # Django has no rollback hook, but a rollback discards the commit hooks.
    hook = _CommitHook(on_commit, committed)
    finalizer: Any = weakref.finalize(hook, on_discard)
    finalizer.atexit = False
    connection.on_commit(hook)
    hooks.insert(position, hooks.pop())


class _CommitHook:
    """A commit hook. All hooks of a transaction share `committed`, so the first hook records the commit for all."""

    def __init__(self, on_commit: Callable[[], None], committed: threading.Event) -> None:
        self._on_commit, self.committed = on_commit, committed

    def __call__(self) -> None:
        self.committed.set()
        self._on_commit()
