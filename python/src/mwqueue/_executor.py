"""A `concurrent.futures.Executor` that runs calls on the cluster."""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import threading
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future
from typing import Any, Generic, ParamSpec, TypeVar, Unpack

from . import _pickled
from ._backend import Backend
from ._client import Client, default_client
from ._errors import Error
from ._handle import Handle
from ._http import Document
from ._options import Options, to_fields
from ._parent import lend_slot

P = ParamSpec("P")
T = TypeVar("T")

_TARGET_CHUNKS = 256
_MAX_CHUNK = 1000


class _RemoteFuture(Future[T]):
    """The future of one task. It is pending until the task finishes, so `cancel` works until then."""

    def __init__(self, backend: Backend, submitted: Future[Document], resolver: _Resolver) -> None:
        super().__init__()
        self._backend, self._submitted, self._resolver = backend, submitted, resolver
        self._claim = threading.Lock()  # acquired once, by the first of completion and cancellation
        self.values: list[Any] = []  # the results of the calls that succeeded
        submitted.add_done_callback(self._on_submitted)

    def cancel(self) -> bool:
        if not self._claim.acquire(blocking=False):
            return self.cancelled()
        super().cancel()
        self.set_running_or_notify_cancel()
        if not self._submitted.cancel():
            self._resolver.submit(self._cancel_task)
        return True

    def result(self, timeout: float | None = None) -> T:
        with lend_slot():
            return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        with lend_slot():
            return super().exception(timeout)

    def _cancel_task(self) -> None:
        with contextlib.suppress(Error):
            Handle(self._backend, self._submitted.result(), lambda *_: None).cancel()

    def _on_submitted(self, submitted: Future[Document]) -> None:
        if not submitted.cancelled():
            finished = submitted if submitted.exception() else self._backend.watch([submitted.result()])[0]
            finished.add_done_callback(self._on_finished)

    def _on_finished(self, finished: Future[Document]) -> None:
        # Users' callbacks must not run in the client's threads, where a submit would deadlock.
        if self._claim.acquire(blocking=False):
            self._resolver.submit(self._resolve, finished)

    def _resolve(self, finished: Future[Document]) -> None:
        try:
            handle = Handle(self._backend, self._submitted.result(), lambda *_: None, finished.result())
            error: BaseException | None = handle.exception()
            data = handle._result_bytes()
            self.values, pickled_error = _pickled.loads(data) if data or not error else ([], None)
            if error and pickled_error:
                with contextlib.suppress(Exception):
                    original = _pickled.loads(pickled_error)
                    original.__cause__, error = error.__cause__, original
        except Exception as problem:
            error = problem
        if error is None:
            self.set_result(self.values[0])
        else:
            self.set_exception(error)


class _Resolver:
    """Runs functions in order, in a thread that exists only while there is work."""

    def __init__(self) -> None:
        self._lock = threading.Condition()
        self._work: list[Callable[[], object]] = []
        self._active = False

    def submit(self, function: Callable[..., None], *args: Any) -> None:
        with self._lock:
            self._work.append(functools.partial(function, *args))
            if not self._active:
                self._active = True
                threading.Thread(target=self._run, name="mwqueue-executor", daemon=True).start()

    def _run(self) -> None:
        while True:
            with self._lock:
                work, self._work = self._work, []
                if not work:
                    self._active = False
                    self._lock.notify_all()
                    return
            for function in work:
                function()

    def join(self) -> None:
        with self._lock:
            self._lock.wait_for(lambda: not self._active)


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
    the function's own exception, with the remote traceback as its cause. `Future.cancel` also stops
    a running call, and `Future.running` is always false.

    Calls are submitted in the background, so use the executor in a `with` block. Leaving the block
    waits for the calls, or cancels them after Ctrl-C.
    """

    def __init__(self, *, client: Client | None = None, **options: Unpack[Options]) -> None:
        _pickled.require_cloudpickle()
        self._fields = {**to_fields(options), "handler": _pickled.HANDLER}
        if shared := self._fields.keys() & {"key", "unique"}:
            raise TypeError(f"an Executor does not accept {shared.pop()!r}, because all calls would share the key")
        self._backend = (client or default_client())._backend
        self._resolver = _Resolver()
        self._lock = threading.RLock()
        self._unfinished: set[Future[Any]] = set()
        self._closed = False

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Submit a call in the background. If the submit fails, the future raises the error."""
        return self._submit([_pickled.payload(_pickled.dumps(fn), [args], kwargs)])[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
    ) -> Iterator[T]:
        """Like the built-in `map`. Each task runs `chunksize` calls; the default makes about 256 tasks."""
        if chunksize is not None and chunksize < 1:
            raise ValueError("chunksize must be at least 1")
        deadline = None if timeout is None else time.monotonic() + timeout
        function, calls = _pickled.dumps(fn), list(zip(*iterables, strict=False))
        size = chunksize or min(max(1, len(calls) // _TARGET_CHUNKS), _MAX_CHUNK)
        chunks = [_pickled.payload(function, calls[i : i + size], {}) for i in range(0, len(calls), size)]
        return _Results(_collect(self._submit(chunks)[::-1], deadline), len(calls))

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Reject further calls. Optionally cancel the unfinished calls, or wait for them."""
        with self._lock:
            self._closed = True
            unfinished = list(self._unfinished)
        if cancel_futures:
            for future in unfinished:
                future.cancel()
        if wait:
            with lend_slot():
                concurrent.futures.wait(unfinished)
            self._resolver.join()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self.shutdown(cancel_futures=isinstance(error, KeyboardInterrupt))

    def _submit(self, payloads: list[dict[str, str]]) -> list[_RemoteFuture[Any]]:
        with self._lock:
            if self._closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            submitted = self._backend.submit([{**self._fields, "run": payload} for payload in payloads])
            futures = [_RemoteFuture[Any](self._backend, each, self._resolver) for each in submitted]
            self._unfinished.update(futures)
        for future in futures:
            future.add_done_callback(self._forget)
        return futures

    def _forget(self, future: Future[Any]) -> None:
        with self._lock:
            self._unfinished.discard(future)


def _collect(stack: list[_RemoteFuture[Any]], deadline: float | None) -> Generator[Any, None, None]:
    try:
        while stack:
            error = stack[-1].exception(None if deadline is None else deadline - time.monotonic())
            yield from stack.pop().values
            if error is not None:
                raise error
    finally:
        for future in stack:
            future.cancel()
