"""The `task` decorator."""

from __future__ import annotations

import copy
import functools
import inspect
from collections.abc import Callable, Coroutine, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, Protocol, Self, TypeVar, Unpack, overload

from .._base.errors import IncompatibleCall
from .._base.http import Document
from .._base.options import CALL_NAME, Duration, Options, reject_call_name, to_fields
from .._context.job import Handler, Job
from .._context.parent import check_reuse_option
from .._context.registry import Definition, HandlerName, register, resolve_names
from .._remote.listing import TaskFilter, parse_labels, parse_period
from .._running import soft_timeout as soft_timeouts
from .._running.signature import Signature
from .._values.classes import qualified_name
from .._values.envelope import SOFT_TIMEOUT
from .aio import in_thread
from .array import ArrayHandle
from .client import Client, default_client, installed_client, json_decoder, task_ref
from .handle import Decoder, Handle
from .listing import Listing

P = ParamSpec("P")
R = TypeVar("R")
Exceptions = type[BaseException] | tuple[type[BaseException], ...]

_TIMEOUT_EXIT_CODE = 124  # The master's retry policy treats a timeout as this exit code.

_CELERY_METHODS = {
    "delay": "submit(...)",
    "apply_async": "options(...).submit(...)",
    "s": "prepare(...) or Workflow.add",
    "si": "prepare(...) or Workflow.add",
    "signature": "prepare(...) or Workflow.add",
    "retry": "raise mwqueue.Retry(...)",
    "request": "mwqueue.current_job()",
    "AsyncResult": "attach(task_id)",
    "name": "handler",
}


@dataclass(frozen=True)
class Call(Generic[R]):
    """A task with its arguments and options that has not been submitted. See `Task.prepare`."""

    _request: Document
    _decoder: Decoder[R]

    def _schedule_fields(self) -> Document:
        reject_call_name(self._request, "a schedule")
        return {"task": resolve_names(self._request, False)}


class Task(Generic[P, R]):
    """A function that workers can run. Calling it directly runs it in the current process."""

    _definition: Definition | None = None  # set by the decorator
    _ignores_result = False
    _is_durable = False
    _soft_timeout: float | None = None  # the decorator's option, in seconds
    _call_soft_timeout: float | None = None  # set by `options`

    def __init__(self, function: Callable[P, Any], handler: str, options: Options, retry_timeouts: bool = True) -> None:
        functools.update_wrapper(self, function)
        self.function, self.handler = function, handler
        self._signature = Signature(function)
        self._retries_timeouts = retry_timeouts
        self._options, self._own_fields = options, self._to_fields(options)
        self._client: Client | None = None

    def _to_fields(self, options: Options) -> Document:
        fields = {**to_fields(options), "handler": self.handler}
        if not self._retries_timeouts and fields.get("retries"):
            fields["fail-on"] = _TIMEOUT_EXIT_CODE
        if self._call_soft_timeout:
            fields["env"] = {**fields.get("env", {}), SOFT_TIMEOUT: str(self._call_soft_timeout)}
        return fields

    def __copy__(self) -> Self:
        other = object.__new__(type(self))
        vars(other).update(vars(self))
        return other

    def __getstate__(self) -> dict[str, Any]:
        """Return the attributes in the form that stored pickles have, and that workers of other versions read."""
        state = {name: value for name, value in vars(self).items() if name not in ("_definition", "_decoder")}
        del state["_own_fields"]
        client = self._client or installed_client()
        return state | {"_fields": resolve_names(self._fields, client is not None and client._is_inline)}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self._own_fields, self._retries_timeouts = state["_fields"], True
        vars(self).update({name: value for name, value in state.items() if name not in ("_fields", "_decoder")})

    def __repr__(self) -> str:
        return f"<Task {self.handler}>"

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        result: R = self.function(*args, **kwargs)
        return result

    if not TYPE_CHECKING:  # Type checkers must still reject unknown attributes.

        def __getattr__(self, name):
            if name in _CELERY_METHODS:
                raise AttributeError(f"a task has no attribute {name!r}; use {_CELERY_METHODS[name]}")
            return object.__getattribute__(self, name)

    def options(self, *, soft_timeout: Duration | None = None, **options: Unpack[Options]) -> Self:
        """Return a copy of the task with other options, as in `resize.options(delay="5m").submit(path)`.

        In a durable function, `call_name` identifies the submit, so that a replay finds the child even if its
        arguments have changed. `name` is only displayed.
        """
        for name in "durable", "ignore_result", "reuse_children":
            if name in options:
                raise TypeError(f"{name} belongs to the function's code; pass it to @mwqueue.task")
        other = copy.copy(self)
        other._options = self._options | options
        other._call_soft_timeout = soft_timeouts.parse(soft_timeout, self._is_durable) or self._call_soft_timeout
        other._own_fields = other._to_fields(other._options)
        soft_timeouts.check_order(other._call_soft_timeout or self._soft_timeout, other._own_fields.get("timeout"))
        return other

    def using(self, client: Client) -> Self:
        """Return a copy of the task that uses the given client instead of the default client."""
        other = copy.copy(self)
        other._client = client
        return other

    @property
    def _fields(self) -> Document:
        """The fields of every request. The client that submits a request resolves its handler names."""
        if not self._definition:
            return self._own_fields
        return {**self._own_fields, "handler": HandlerName.of(self._definition)}

    def _target(self) -> Client:
        """Return the client. This is not a property, because tools such as `mock.create_autospec` read those."""
        return self._client or default_client()

    @functools.cached_property
    def _decoder(self) -> Decoder[R]:
        hint = Any if self._ignores_result else self._signature.hints.get("return", Any)
        return json_decoder(hint, self._signature.classes)

    def _encode_result(self, value: object) -> str:
        return "null" if self._ignores_result else self._signature.encode_result(value)

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> Call[R]:
        """Bind the arguments without submitting, for `submit_all` or a schedule."""
        fields = {name: value for name, value in self._fields.items() if name not in ("jobs", "max-fails")}
        payload = self._signature.to_payload(args, kwargs, keyed="key" in fields, has_key="key" in fields)
        return Call({**fields, "run": payload}, self._decoder)

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R]:
        """Submit a call. When this method returns, the task is stored durably."""
        request = self.prepare(*args, **kwargs)._request
        return self._target()._submit(request, self._decoder)

    async def asubmit(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R]:
        """Like `submit`, for asyncio."""
        request = self.prepare(*args, **kwargs)._request
        return await self._target()._asubmit(request, self._decoder)

    def map(self, values: Iterable[Any], /, *more: Iterable[Any], **kwargs: Any) -> ArrayHandle[R]:
        """Submit one job array that calls the function once per value.

        Further iterables of the same length supply further positional arguments. Every call
        receives the keyword arguments.
        """
        has_key = "key" in self._fields
        payloads = [
            self._signature.to_payload(args, kwargs, has_key=has_key) for args in zip(values, *more, strict=True)
        ]
        return self._target()._submit_array(self._fields, payloads, self._decoder)

    async def amap(self, values: Iterable[Any], /, *more: Iterable[Any], **kwargs: Any) -> ArrayHandle[R]:
        """Like `map`, for asyncio."""
        return await in_thread(self.map, is_recorded=True)(values, *more, **kwargs)

    def attach(self, task_id: str | int) -> Handle[R]:
        """Return the handle of a call of this function, given its ID or "key=K". It makes no request."""
        return Handle(self._target()._backend, task_ref(task_id), self._decoder)

    def tasks(
        self,
        *states: str,
        parent: str | int | None = None,
        labels: Mapping[str, str] | None = None,
        since: datetime | timedelta | str | None = None,
        until: datetime | timedelta | str | None = None,
    ) -> Listing[Handle[R] | ArrayHandle[R]]:
        """Return the tasks of this function that match all filters, newest first.

        The states are those of `mw ps --state`, such as "failed". `parent` is the ID of the task that has submitted
        the tasks. `since` and `until` are like `mw ps --since` and `--until`. Each is a datetime with a time zone, or
        a duration ago such as "2h".

        The listing includes job arrays, workflow steps and the history. A token with the role user lists only its
        owner's tasks. A loop can cancel or retry its tasks, because tasks that are submitted later are omitted.
        """
        backend = self._target()._backend
        parent_id = None if parent is None else self.attach(parent)._current().id
        wanted = TaskFilter(self.handler, states, parent_id, parse_labels(labels), *parse_period(since, until))

        def to_handle(task: Document) -> Handle[R] | ArrayHandle[R]:
            is_array = "array" in task["spec"] or "elements" in task
            return (ArrayHandle if is_array else Handle)(backend, {"id": task["id"]}, self._decoder)

        return Listing._open(backend.pager(wanted), to_handle)

    async def atasks(
        self,
        *states: str,
        parent: str | int | None = None,
        labels: Mapping[str, str] | None = None,
        since: datetime | timedelta | str | None = None,
        until: datetime | timedelta | str | None = None,
    ) -> Listing[Handle[R] | ArrayHandle[R]]:
        """Like `tasks`, for asyncio."""
        return await in_thread(self.tasks)(*states, parent=parent, labels=labels, since=since, until=until)

    def _run(self, job: Job) -> Any:
        args, kwargs = self._signature.from_payload(job)
        limit = float(job._job.get("env", {}).get(SOFT_TIMEOUT, 0)) or self._soft_timeout
        if not limit or self._is_durable:  # A deployment can add the declaration after the submit.
            return self.function(*args, **kwargs)
        if isinstance(self, AsyncTask):
            return soft_timeouts.acall(self.function(*args, **kwargs), job, limit)
        return soft_timeouts.call(lambda: self.function(*args, **kwargs), job, limit)


class AsyncTask(Task[P, R]):
    """The task of an `async def` function. Calling it directly returns a coroutine."""

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]:  # type: ignore[override]
        coroutine: Coroutine[Any, Any, R] = self.function(*args, **kwargs)
        return coroutine


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> AsyncTask[P, R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R]: ...
    @overload
    def __call__(
        self,
        *,
        handler: str | None = ...,
        retry_on: Exceptions = ...,
        retry_timeouts: bool = ...,
        soft_timeout: Duration | None = ...,
        durable: bool = ...,
        ignore_result: bool = ...,
        reuse_children: bool | None = ...,
        **options: Unpack[Options],
    ) -> _Decorator: ...


@overload
def task(function: Callable[P, Coroutine[Any, Any, R]], /) -> AsyncTask[P, R]: ...
@overload
def task(function: Callable[P, R], /) -> Task[P, R]: ...
@overload
def task(
    *,
    handler: str | None = None,
    retry_on: Exceptions = ...,
    retry_timeouts: bool = True,
    soft_timeout: Duration | None = None,
    durable: bool = False,
    ignore_result: bool = False,
    reuse_children: bool | None = None,
    **options: Unpack[Options],
) -> _Decorator: ...
def task(
    function: Callable[..., Any] | None = None,
    /,
    *,
    handler: str | None = None,
    retry_on: Exceptions = BaseException,
    retry_timeouts: bool = True,
    soft_timeout: Duration | None = None,
    durable: bool = False,
    ignore_result: bool = False,
    reuse_children: bool | None = None,
    **options: Unpack[Options],
) -> Any:
    """Turn a function into a `Task`, and register it for workers that import its module.

    `handler` is the handler's name, by default "module.function". Only the exceptions in `retry_on`
    are retried. A timeout is retried regardless of `retry_on`, unless `retry_timeouts` is false.
    After `soft_timeout`, which must be shorter than `timeout`, the function gets the exception `SoftTimeout`.
    With `durable=True`, a journal records the function's steps, children, messages and waits,
    so that a replay makes the same decisions. With `ignore_result=True`, the worker discards the return value,
    and the task's result is None. The other options are the defaults of every submit.

    With `reuse_children=False`, the task submits new children even after a snooze or a crash, unless a journal has
    recorded them. MW_PYTHON_REUSE_CHILDREN=false has that effect on all tasks that a process runs.

    `retry_timeouts` is recorded by the submit, so it does not apply to `Client.call`. `backoff=0` retries after 1 ms.
    `expire` counts from the submit, or from the start time of a delayed task. A negative `delay` adds no wait.

    Without a function, the result is a decorator that modules can share. Calling it with options overrides its own.
    """
    soft_limit = soft_timeouts.parse(soft_timeout, durable)
    soft_timeouts.check_order(soft_limit, to_fields(options).get("timeout"))
    reject_call_name(to_fields(options), "the decorator; pass it to the task's options method")
    check_reuse_option(reuse_children)
    retried = retry_on if isinstance(retry_on, tuple | list) else (retry_on,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in retried):
        raise TypeError(f"retry_on must be an exception class or a tuple of them, not {retry_on!r}")

    def decorate(function: Callable[..., Any]) -> Task[Any, Any]:
        if not callable(function):
            raise TypeError(f"cannot make a task of {function!r}; pass options by keyword, as in @task(handler=...)")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__qualname__} is a generator; a task must return its result")
        origin = qualified_name(function)
        is_async = inspect.iscoroutinefunction(function)
        result: Task[Any, Any] = (AsyncTask if is_async else Task)(function, handler or origin, options, retry_timeouts)
        result._ignores_result, result._is_durable, result._soft_timeout = ignore_result, durable, soft_limit
        entry = Handler(
            result._run,
            is_async,
            origin,
            (*retried, IncompatibleCall),
            result._encode_result,
            result._signature.from_payload,
            durable,
            result._signature.next_payload,
            reuse_children,
            field_hint=result._signature.field_hint,
        )
        result._definition = register(result.handler, function, entry, is_checked=True)
        return result

    if function is not None:
        return decorate(function)
    return functools.partial(
        task,
        handler=handler,
        retry_on=retry_on,
        retry_timeouts=retry_timeouts,
        soft_timeout=soft_timeout,
        durable=durable,
        ignore_result=ignore_result,
        reuse_children=reuse_children,
        **options,
    )


def submit_all(
    calls: Iterable[Call[R]], client: Client | None = None, *, call_name: str | None = None
) -> list[Handle[R]]:
    """Submit independent tasks in few requests. If this function raises, some of the tasks may exist.

    In a durable function, `call_name` identifies the whole batch, whatever the arguments of its tasks.
    """
    name = to_fields({"call_name": call_name}).get(CALL_NAME, "")
    target, listed = client or default_client(), list(calls)
    refs = target._submit_all([call._request for call in listed], name)
    return [target._handle(call._request, ref, call._decoder) for call, ref in zip(listed, refs, strict=True)]
