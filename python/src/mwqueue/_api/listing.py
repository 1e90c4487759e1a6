"""The lazy result of `Task.tasks`."""

from __future__ import annotations

import functools
import itertools
import math
import threading
from collections import UserList
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import Generic, Self, SupportsIndex, TypeVar, overload

from .._base.http import Document
from .._context.helper_threads import to_thread
from .._remote.listing import Pager

T = TypeVar("T")

# The pages grow, so that both the first tasks and all tasks are cheap to read.
_FIRST_PAGE, _MAX_PAGE, _GROWTH = 50, 5000, 4


class Listing(UserList[T]):
    """The result of `Task.tasks`: a list of handles that reads its pages on demand, and keeps them.

    Iteration, `bool`, and an index or a slice from the start read only the pages that they need. Other operations,
    such as `len`, read all pages. In asyncio, use `async for`, which does not block the event loop.
    """

    def __init__(self, items: Iterable[T] = ()) -> None:
        self._items = list(items)
        self._unread: _Pages[T] | None = None
        self._lock = threading.Lock()  # held while a page is read

    @classmethod
    def _open(cls, pager: Pager, convert: Callable[[Document], T]) -> Self:
        """Read the first page, so that an invalid filter fails at the call."""
        listing = cls()
        listing._unread = _Pages(pager, convert)
        listing._has(0)
        return listing

    def _has(self, index: float) -> bool:
        """Read pages until the list has an item at an index, and report whether it has."""
        while index >= len(self._items) and self._unread:
            with self._lock:
                if index >= len(self._items) and self._unread:
                    self._items += self._unread.read()
                    if self._unread.is_done:
                        self._unread = None
        return index < len(self._items)

    def _read_all(self) -> list[T]:
        self._has(math.inf)
        return self._items

    data = functools.cached_property(_read_all)  # The methods of UserList use it.

    def __bool__(self) -> bool:
        return self._has(0)

    def __iter__(self) -> Iterator[T]:
        return (self._items[index] for index in itertools.takewhile(self._has, itertools.count()))

    async def __aiter__(self) -> AsyncIterator[T]:
        index = 0
        while index < len(self._items) or await to_thread(self._has, index):
            yield self._items[index]
            index += 1

    @overload  # type: ignore[override]
    def __getitem__(self, index: SupportsIndex) -> T: ...
    @overload
    def __getitem__(self, index: slice) -> list[T]: ...
    def __getitem__(self, index: SupportsIndex | slice) -> T | list[T]:
        self._has(_last_needed(index))
        return self._items[index]

    def __copy__(self) -> Self:
        return self.copy()

    def __repr__(self) -> str:
        return repr(self._items)[:-1] + (", ...]" if self._unread else "]")


def _last_needed(index: object) -> float:
    """Return the last position that an index or a slice needs. It is infinite if that depends on the length."""
    match index:
        case int() if index >= 0:
            return index
        case slice(start=start, stop=int(stop), step=step) if min(start or 0, stop, step or 1) >= 0:
            return stop - 1
    return math.inf


class _Pages(Generic[T]):
    """The position of a listing. It is not a generator, because a read must be repeatable after an error."""

    def __init__(self, pager: Pager, convert: Callable[[Document], T]) -> None:
        self._pager, self._convert = pager, convert
        self._cursor, self._size = "", _FIRST_PAGE
        self.is_done = False

    def read(self) -> list[T]:
        tasks, self._cursor = self._pager(self._cursor, self._size)
        self._size, self.is_done = min(_GROWTH * self._size, _MAX_PAGE), not self._cursor
        return [self._convert(task) for task in tasks]
