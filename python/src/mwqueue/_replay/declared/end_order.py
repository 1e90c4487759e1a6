"""Gives concurrent waits their results in the order in which the tasks have finished."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from datetime import datetime

from ..._context.journal import Key


class EndOrder:
    """Holds the waits for results that have no stored outcome.

    A function can wake when several of its tasks have finished. `asyncio.wait` must then return the first of them.
    """

    def __init__(self) -> None:
        self._ends: dict[Key, datetime | None] = {}  # None until the wait has read its task's end
        self._waiters: list[asyncio.Future[None]] = []

    @contextlib.contextmanager
    def joined(self, key: Key) -> Iterator[None]:
        """Surround a wait until its outcome is stored."""
        self._ends[key] = None
        try:
            yield
        finally:
            self.leave(key)

    def leave(self, key: Key) -> None:
        """Let the other waits continue. A wait must leave before it suspends the function."""
        if key in self._ends:
            del self._ends[key]
            self._notify()

    def has_rivals(self, key: Key) -> bool:
        """Report whether other waits on the caller's event loop compete with this wait."""
        return key in self._ends and len(self._ends) > 1

    async def turn(self, key: Key, end: datetime) -> None:
        """Wait until the results of all tasks that have finished earlier are stored."""
        self._ends[key] = end
        self._notify()
        while any(other is None or other < end for other in self._ends.values()):
            self._waiters.append(changed := asyncio.get_running_loop().create_future())
            await changed

    def _notify(self) -> None:
        while self._waiters:
            if not (waiter := self._waiters.pop(0)).done():
                waiter.set_result(None)
