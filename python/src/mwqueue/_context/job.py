"""The running job as task functions see it, and the registries of handlers and middleware."""

from __future__ import annotations

import contextlib
import inspect
import json
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, TypeVar, cast

from .._base.errors import Error, Permanent
from .._base.http import Document
from .._base.masking import stored_masked
from .._values.codec import encode, wire_bytes
from .._values.envelope import FAN_OUT, SOFT_TIMEOUT, without_tags
from .._values.released import without_envelope
from .emitter import Emitter, refuse_without_task
from .journal import Journal, running_step
from .parent import Parent

if TYPE_CHECKING:
    from .._base import wire


class Job:
    """One attempt of a task. `current_job` returns it."""

    _journal: Journal  # set by the attempt
    _emitter: Emitter  # set by the attempt

    def __init__(
        self, job: Document, report_progress: Callable[[float, str], None], parent: Parent | None = None
    ) -> None:
        self._job, self._report_progress, self._parent = job, report_progress, parent
        fields = cast("wire.Job", job)
        self._dependencies: dict[str, Document] | None = None
        self._reuses_children = True  # set by the attempt
        self._has_progressed = False  # A declared function has completed a new entry of its journal.
        self.task_id: str = fields["task"]
        self.handler: str = fields["handler"]
        self.payload: Any = without_envelope(fields.get("payload"))
        self.queue: str = fields.get("queue", "default")
        self.worker: str = job.get("worker", "")
        self.attempt: int = fields["attempt"]
        """The attempt's number, starting at 1. Snoozed and interrupted attempts count too."""
        self.position: int | None = fields["index"] - 1 if "index" in fields else None
        """The element's position in the input of `map`, starting at 0."""
        self._idempotency_key: str = fields["idempotency_key"]
        self.fence: int = fields["fence"]
        """The fencing token, which grows with every attempt."""
        self.labels: dict[str, str] = fields.get("labels", {})
        self.env: dict[str, str] = {
            name: value for name, value in fields.get("env", {}).items() if name not in (FAN_OUT, SOFT_TIMEOUT)
        }
        self.secrets: dict[str, str] = fields.get("secrets", {})
        self.scheduled_at = datetime.fromisoformat(fields["scheduled_at"]) if "scheduled_at" in fields else None

    def __repr__(self) -> str:
        return f"<Job {self.task_id} {self.handler} attempt {self.attempt}>"

    @property
    def is_last_attempt(self) -> bool:
        """Whether no retry is left, so that an exception fails the task. A snooze or a shutdown uses no retry."""
        return not has_retries_left(self._job, self._has_progressed)

    @property
    def idempotency_key(self) -> str:
        """A UUID that is the same in every attempt. Inside a step, it is also the same after a resume."""
        return self._journal.origin() if running_step.get() else self._idempotency_key

    @idempotency_key.setter
    def idempotency_key(self, key: str) -> None:
        self._idempotency_key = key

    @property
    def step_key(self) -> str:
        """A UUID for the running step, which is the same in every attempt and after a resume."""
        if not (step := running_step.get()):
            raise RuntimeError("step_key is available only inside a step; outside, use idempotency_key")
        return self._journal.call_key(step)

    def _replace_payload(self, payload: Any) -> None:
        self._job, self.payload = {**self._job, "payload": payload}, without_envelope(payload)

    def progress(self, fraction: float, text: str = "") -> None:
        """Report the completed fraction, from 0 to 1, with one line of text."""
        self._report_progress(_checked_fraction(fraction), str(text)[:200])

    def result_of(self, dependency: str) -> Any:
        """Return a dependency's result, given its task ID or step name.

        An array's result is a list in the order of its elements, with None for each element without a result.
        A result that is not JSON is returned as text.
        """
        result = self._tagged_result_of(dependency)
        return list(map(without_tags, result)) if _is_array(self._dependency(dependency)) else without_tags(result)

    def results_by_index(self, dependency: str) -> dict[int, Any]:
        """Like `result_of`, for an array. Return the results by element number, and omit the elements without one."""
        if not _is_array(found := self._dependency(dependency)):
            raise TypeError(f"{dependency!r} is not an array; use result_of")
        return {each["index"]: without_tags(_parse_result(each["result"])) for each in found.get("elements", ())}

    def _tagged_result_of(self, dependency: str) -> Any:
        found = self._dependency(dependency)
        return _place_elements(found) if _is_array(found) else _parse_result(found.get("result"))

    def _dependency(self, name: str) -> Document:
        if self._dependencies is None:
            self._dependencies = {key: d for d in self._job.get("after", ()) for key in (d.get("name"), d["task"])}
        if found := self._dependencies.get(name):
            if found.get("result_masked"):
                raise Permanent(stored_masked(f"the result of {found['task']}"))
            return found
        raise KeyError(f"{name!r} is not a dependency of {self.task_id}")


def has_retries_left(job: Document, has_progressed: bool) -> bool:
    """Report whether a job can be retried. The progress of a declared function restores its retries."""
    used: int = job.get("retries_used", 0)
    return (0 if has_progressed else used) < int(job.get("retries", 0))


def _checked_fraction(fraction: float) -> float:
    if not -0.01 <= float(fraction) <= 1.01:  # A rounding error must not fail the task.
        raise ValueError(f"the progress must be a fraction from 0 to 1, not {fraction!r}; for 50%, pass 0.5")
    return min(1.0, max(0.0, float(fraction)))


def _is_array(dependency: Document) -> bool:
    return bool(dependency.get("array")) or "elements" in dependency


def _place_elements(dependency: Document) -> list[Any]:
    """Return the results of an array between its gaps."""
    elements, gaps = dependency.get("elements", ()), dependency.get("without_result", 0)
    results = [None] * (len(elements) + gaps)
    for i, element in enumerate(elements):
        if gaps and "position" not in element:
            cause = f"a master of mw 1.6.0 has not reported which elements of {dependency['task']} lack a result"
            raise Error(f"{cause}: upgrade the masters")
        results[element.get("position", i)] = _parse_result(element["result"])
    return results


def _parse_result(result: Any) -> Any:
    data = wire_bytes(result)
    try:
        return json.loads(data) if data else None
    except ValueError:
        return data.decode(errors="surrogateescape")


running_job: ContextVar[Job | None] = ContextVar("mwqueue.job", default=None)


def current_job() -> Job:
    """Return the job that the calling task function is running."""
    if (job := running_job.get()) is None:
        problem = "no task is running: submit the function instead of calling it, or use mwqueue.inline()"
        if threading.current_thread() is not threading.main_thread():
            problem += (
                "; if a task has started this thread, pass it the task's context, "
                "as in pool.submit(contextvars.copy_context().run, function)"
            )
        raise RuntimeError(problem)
    return job


def progress(fraction: float, text: str = "") -> None:
    """Report the running task's progress. Outside a task, this function only checks the fraction."""
    if job := running_job.get():
        job.progress(fraction, text)
    else:
        _checked_fraction(fraction)


def emit(value: object) -> None:
    """Append a JSON value of up to 64 KiB to the running task's stream, which `Handle.stream` reads.

    This function never waits for the network, so async functions call it too. A value that is too large or cannot be
    encoded becomes a gap. With `durable=True`, a replay does not repeat equal items.
    In a worker, a thread without its task's context gets a `RuntimeError`. Outside a worker, `emit` does nothing.
    """
    if job := running_job.get():
        job._emitter.emit(value)
    else:
        refuse_without_task()


def _plain_payload(job: Job, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    return {**job.payload, "args": args, "kwargs": kwargs}


@dataclass(frozen=True)
class Handler:
    """What a worker needs to run a kind of task."""

    call: Callable[[Job], Any]
    is_async: bool = False
    origin: str = ""  # where the function is defined
    retry_on: tuple[type[BaseException], ...] = (BaseException,)
    encode_result: Callable[[Any], str] = encode
    arguments: Callable[[Job], tuple[Sequence[Any], Mapping[str, Any]]] | None = None  # decodes a job's payload
    field_hint: Callable[[str], Any] = field(default=lambda _: Any, kw_only=True)  # the annotation of a payload's field
    is_durable: bool = False
    next_payload: Callable[[Job, Sequence[Any], Mapping[str, Any]], Any] = _plain_payload  # for continue_as_new
    reuses_children: bool | None = None  # None selects the application's default.


handlers: dict[str, Handler] = {}
middlewares: list[Callable[[Job], contextlib.AbstractContextManager[object]]] = []
async_scopes: list[Callable[[], contextlib.AbstractAsyncContextManager[object]]] = []  # wrap each async job

M = TypeVar("M", bound=Callable[[Job], Iterator[None]])


def middleware(function: M) -> M:
    """Register a generator that wraps every job in this process, like `contextlib.contextmanager`.

    The task runs at the `yield`, where its exception is raised too. The middleware can raise a
    different exception, but cannot suppress it. The first middleware is the outermost.
    """
    is_generator: bool = inspect.isgeneratorfunction(function)
    if not is_generator:
        raise TypeError(f"the middleware {function!r} must be a plain function that contains one yield")
    middlewares.append(contextlib.contextmanager(function))
    return function
