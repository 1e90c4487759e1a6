"""A `concurrent.futures.Executor` that runs calls on the cluster."""

from __future__ import annotations

import concurrent.futures
import functools
import itertools
import sys
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future
from typing import Any, Generic, ParamSpec, TypeVar, Unpack

from .._base.fork import PerProcess
from .._base.http import Document
from .._base.options import Options, reject_call_name, to_fields
from .._context.registry import resolve_names
from .._remote.backend import HTTPBackend
from .._replay.declared.journal import recording
from .._running import pickled
from .client import Client, default_client
from .futures import Dispatcher, RemoteFuture
from .shared_function import MIN_BYTES, SharedFunction

P = ParamSpec("P")
T = TypeVar("T")

_TARGET_CHUNKS = 256
_MAX_CHUNK = 1000


class _Results(Iterator[T], Generic[T]):
    """An iterator with a length, from which tqdm takes its total."""

    def __init__(self, items: Generator[T, None, None], count: int) -> None:
        self._items, self._count = items, count

    def __next__(self) -> T:
        return next(self._items)

    def __len__(self) -> int:
        return self._count


class Executor(concurrent.futures.Executor):
    """Runs any picklable callable on workers that were started with `--allow-pickle`.

    The options apply to each task. Workers need the same minor version of Python. A future raises
    the function's own exception, with the remote traceback as its cause.

    At most `max_workers` tasks are on the cluster at a time; the default is no limit. The program does
    not exit until all futures are done. Ctrl-C in a `with` block stops all calls, even running calls.
    `Future.cancel` cannot cancel a call that is running, or that a worker has prefetched.
    """

    def __init__(
        self, max_workers: int | None = None, *, client: Client | None = None, **options: Unpack[Options]
    ) -> None:
        if max_workers is not None and max_workers < 1:
            raise ValueError("max_workers must be at least 1")
        pickled.require_cloudpickle()
        self._fields = {**to_fields(options), "handler": pickled.HANDLER}
        reject_call_name(self._fields, "an Executor")
        if shared := self._fields.keys() & {"key", "unique"}:
            raise TypeError(f"an Executor does not accept {shared.pop()!r}, because all calls would share the key")
        target = client or default_client()
        self._backend, self._fields = target._backend, resolve_names(self._fields, target._is_inline)
        self._dispatcher = PerProcess(functools.partial(Dispatcher, self._backend, max_workers or sys.maxsize))

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Submit a call in the background. If the submit fails, the future raises the error."""
        return self._submit([pickled.payload(pickled.dumps(fn), [args], kwargs)])[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Like the built-in `map`. Each task runs `chunksize` calls; the default makes about 256 tasks.

        Set `chunksize=1` for slow functions. A function of 48 KiB or more, such as a closure over a data set,
        is sent only once, in an additional task named "function of Executor.map".
        With `buffersize`, the input is read lazily, that many tasks ahead, and the default `chunksize` is 1.
        """
        for name, value in ("chunksize", chunksize), ("buffersize", buffersize):
            if value is not None and value < 1:
                raise ValueError(f"{name} must be at least 1")
        deadline = None if timeout is None else time.monotonic() + timeout
        function, calls = pickled.dumps(fn), zip(*iterables, strict=False)
        if buffersize:
            chunks, shared = _chunks(function, calls, chunksize or 1), self._share(function)
            futures = self._submit(itertools.islice(chunks, buffersize), shared)
            return self._collect(deque(futures), chunks, shared, deadline)
        listed = list(calls)
        chunksize = chunksize or min(max(1, len(listed) // _TARGET_CHUNKS), _MAX_CHUNK)
        chunks = _chunks(function, iter(listed), chunksize)
        shared = self._share(function) if len(listed) > chunksize else None
        return _Results(self._collect(deque(self._submit(chunks, shared)), chunks, shared, deadline), len(listed))

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Reject further calls. Optionally cancel the calls that have not started, and wait for the others."""
        dispatcher = self._dispatcher.get()
        unfinished = dispatcher.close()
        if cancel_futures:
            dispatcher.cancel_soon(unfinished)
        if wait:
            dispatcher.join()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        dispatcher = self._dispatcher.get()
        try:
            if not isinstance(error, KeyboardInterrupt):
                self.shutdown()
        except KeyboardInterrupt as interrupt:
            error = interrupt
            raise
        finally:
            if isinstance(error, KeyboardInterrupt):
                dispatcher.stop(dispatcher.close())

    def _share(self, function: str) -> SharedFunction | None:
        """Store a large function on the cluster. The inline mode sends nothing."""
        if len(function) < MIN_BYTES or not isinstance(self._backend, HTTPBackend):
            return None
        self._submit([])  # raises if the executor rejects calls
        return SharedFunction(self._backend, self._fields, function)

    def _submit(self, payloads: Iterable[Document], shared: SharedFunction | None = None) -> list[RemoteFuture]:
        if journal := recording():
            raise journal.refuse("a replay would repeat an Executor's calls; use it inside a step, or submit tasks")
        return self._dispatcher.get().submit([{**self._fields, "run": payload} for payload in payloads], shared)

    def _collect(
        self,
        futures: deque[RemoteFuture],
        more: Iterator[Document],
        shared: SharedFunction | None,
        deadline: float | None,
    ) -> Generator[Any, None, None]:
        try:
            while futures:
                error = futures[0].exception(None if deadline is None else deadline - time.monotonic())
                yield from futures.popleft().values
                if error is not None:
                    raise error
                if payload := next(more, None):
                    futures += self._submit([payload], shared)
        finally:
            self._dispatcher.get().cancel_soon(futures)


def _chunks(function: str, calls: Iterator[tuple[Any, ...]], size: int) -> Iterator[Document]:
    while chunk := list(itertools.islice(calls, size)):
        yield pickled.payload(function, chunk, {})
