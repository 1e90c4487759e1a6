"""Reports the outcome of the caller's transactions, if the project has several databases."""

from __future__ import annotations

import bisect
import enum
import functools
import logging
import os
import weakref
from collections.abc import Callable
from typing import Any

from django.db import DatabaseError, connections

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


def watch(connection: Any, on_commit: Callable[[], None], on_rollback: Callable[[], None]) -> Transaction:
    """Call `on_commit` after a connection's transaction commits, or `on_rollback` if the current block rolls back.

    Neither function is called if the outcome is unknown.
    """
    transaction = Transaction.of(connection)
    hooks = connection.run_on_commit
    if connection.atomic_blocks[0]._from_testcase:  # captureOnCommitCallbacks finds new hooks by their position.
        position = len(hooks)
    else:  # These hooks precede the application's hooks, because a hook that raises discards the later hooks.
        position = bisect.bisect(hooks, False, key=lambda entry: not isinstance(entry[1], _CommitHook))
    pid = os.getpid()

    def run() -> None:
        finalizer.detach()  # captureOnCommitCallbacks runs the hook in a transaction that later rolls back.
        if transaction.state is not _State.UNKNOWN:  # Django leaves the hooks of such a transaction to the next one.
            on_commit()

    def on_discard() -> None:
        # Django also discards hooks after a commit, and when a forked process closes the connection.
        if not transaction.may_have_committed and os.getpid() == pid:
            on_rollback()

    # Django has no rollback hook, but a rollback discards the commit hooks.
    hook = _CommitHook(run)
    finalizer: Any = weakref.finalize(hook, on_discard)
    finalizer.atexit = False
    connection.on_commit(hook)
    hooks.insert(position, hooks.pop())
    return transaction


class _CommitHook:
    """A commit hook that `watch` can distinguish from the application's hooks."""

    def __init__(self, run: Callable[[], None]) -> None:
        self._run = run

    def __call__(self) -> None:
        self._run()


class _State(enum.Enum):
    OPEN = enum.auto()  # No commit has begun.
    COMMIT_FAILED = enum.auto()  # The commit raised a database error. Only a successful rollback proves the outcome.
    COMMITTED = enum.auto()
    UNKNOWN = enum.auto()  # The commit is in progress, or the transaction has ended without a recorded commit.


class Transaction:
    """Records the state of one transaction, by wrapping three methods of its connection until the transaction ends.

    Django's hooks cannot provide the state: after an interrupted commit or rollback, they remain on the connection,
    and its next transaction runs or discards them. Each wrapper records its call before the call can take effect.
    """

    @classmethod
    def of(cls, connection: Any) -> Transaction:
        """Return the record of the transaction of a connection that is in an atomic block."""
        current: Transaction | None = getattr(connection, "_mwqueue_transaction", None)
        if current is None or current.state is not _State.OPEN:
            current = connection._mwqueue_transaction = cls(connection)
        return current

    def __init__(self, connection: Any) -> None:
        self.state = _State.OPEN
        self._connection = connection
        self._wrappers = {"set_autocommit": self._set_autocommit, "commit": self._commit, "close": self._close}
        self._methods = {name: getattr(connection, name) for name in self._wrappers}
        self._overrides = {name: value for name, value in vars(connection).items() if name in self._wrappers}
        vars(connection).update(self._wrappers)

    @property
    def may_have_committed(self) -> bool:
        return self.state in (_State.COMMITTED, _State.UNKNOWN)

    def _commit(self) -> None:
        if self._connection.in_atomic_block or self.may_have_committed:  # Django refuses a commit in an atomic block.
            self._methods["commit"]()
            return
        self.state = _State.UNKNOWN
        try:
            self._methods["commit"]()
        except DatabaseError:
            self.state = _State.COMMIT_FAILED
            raise
        self.state = _State.COMMITTED

    def _close(self) -> None:
        if self.state is _State.COMMIT_FAILED:  # The rollback failed too, so the commit's reply may have been lost.
            self.state = _State.UNKNOWN
        self._methods["close"]()

    def _set_autocommit(self, *args: Any, **kwargs: Any) -> None:
        """End the record. Django calls this method between any two transactions, and SQLite commits in it."""
        if not self._connection.in_atomic_block:
            if self.state is not _State.COMMITTED:
                self.state = _State.UNKNOWN
            self._unwrap()
        self._methods["set_autocommit"](*args, **kwargs)

    def _unwrap(self) -> None:
        attributes = vars(self._connection)
        for name, wrapper in reversed(self._wrappers.items()):  # The next set_autocommit finishes an interrupted loop.
            if attributes.get(name) is not wrapper:
                continue  # The application has replaced the method, for example with a mock.
            if name in self._overrides:
                attributes[name] = self._overrides[name]
            else:
                del attributes[name]
