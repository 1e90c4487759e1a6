"""Running one job and building its report. Workers and the inline mode share this code."""

from __future__ import annotations

import contextlib
import inspect
import time
from collections import defaultdict, deque
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any, TextIO

from ._errors import Permanent, Retry, Snooze
from ._http import Document
from ._job import Job, handlers, middlewares, running_job
from ._options import format_duration
from ._outcome import describe_exception
from ._parent import running_parent

_MAX_OUTPUT = 1 << 20
_MAX_RESULT = 64 << 20


class _Tail:
    """The end of a job's stdout or stderr."""

    def __init__(self) -> None:
        self._parts: deque[str] = deque()
        self._size = self._dropped = 0

    def write(self, text: str) -> None:
        self._parts.append(text)
        self._size += len(text)
        while self._size - self._dropped > _MAX_OUTPUT and len(self._parts) > 1:
            self._dropped += len(self._parts.popleft())

    def text(self) -> str:
        kept = "".join(self._parts)[-_MAX_OUTPUT:]
        return f"[{self._size - len(kept)} characters omitted]\n{kept}" if self._size > _MAX_OUTPUT else kept


_captured: ContextVar[defaultdict[str, _Tail] | None] = ContextVar("mwqueue.output", default=None)


class Tee:
    """A replacement for `sys.stdout` or `sys.stderr` that also records the running job's output."""

    def __init__(self, name: str, stream: TextIO) -> None:
        self._name, self._stream = name, stream

    def write(self, text: str) -> int:
        written = self._stream.write(text)
        if (output := _captured.get()) is not None:
            output[self._name].write(text)
        return written

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class FailedWithResult(Exception):
    """Wraps a handler's exception, and adds a result to the failure's report."""

    def __init__(self, error: BaseException, result: str) -> None:
        self.error, self.result = error, result


class Attempt:
    """One run of a job. `run` and `arun` return its report, whatever the function raises."""

    def __init__(self, job: Job) -> None:
        self._job, self._handler = job, handlers[job.handler]
        self._output = defaultdict[str, _Tail](_Tail)
        self._failure_fields: Document = {}
        self._started = time.perf_counter()
        self.is_async = self._handler.is_async

    def run(self) -> Document:
        """Run a plain function."""
        try:
            with self._scope():
                result = self._encode(self._handler.call(self._job))
        except BaseException as error:
            return self.failure(error)
        return self._report(outcome="done", result=result)

    async def arun(self) -> Document:
        """Run an `async def` function."""
        try:
            with self._scope():
                result = self._encode(await self._handler.call(self._job))
        except BaseException as error:
            return self.failure(error)
        return self._report(outcome="done", result=result)

    @contextlib.contextmanager
    def _scope(self) -> Iterator[None]:
        job_token, output_token = running_job.set(self._job), _captured.set(self._output)
        parent_token = running_parent.set(self._job._parent)
        try:
            with contextlib.ExitStack() as stack:
                for middleware in middlewares:
                    stack.enter_context(middleware(self._job))
                try:
                    yield
                except FailedWithResult as failure:
                    self._failure_fields["result"] = failure.result
                    error: BaseException = failure.error
                except BaseException as raised:
                    error = raised
                else:
                    return
                raise error
            raise error  # A middleware has suppressed the exception, but the task has no result.
        finally:
            running_job.reset(job_token)
            running_parent.reset(parent_token)
            _captured.reset(output_token)

    def _encode(self, value: object) -> str:
        if inspect.iscoroutine(value):
            value.close()
            raise Permanent("the function returned a coroutine; declare it and its decorators with async def")
        try:
            result = self._handler.encode_result(value)
        except Exception as error:
            raise Permanent(f"cannot encode the result: {error}") from None
        if len(result) > _MAX_RESULT:
            raise Permanent(
                f"the result has {len(result)} bytes, over the limit of 64 MiB; return its location instead"
            )
        return result

    def failure(self, error: BaseException) -> Document:
        """Return the report for an exception."""
        if isinstance(error, Snooze):
            return self._report(outcome="snoozed", retry_after=format_duration(error.after))
        message, traceback = describe_exception(error)
        self._output["stderr"].write(traceback)
        fields = self._failure_fields
        if isinstance(error, Retry):
            fields["retry_after"] = format_duration(error.after)
        else:
            fields["permanent"] = isinstance(error, Permanent) or not isinstance(error, self._handler.retry_on)
        return self._report(outcome="failed", error=message, **fields)

    def _report(self, **fields: Any) -> Document:
        output = {name: tail.text() for name, tail in list(self._output.items())}
        report = {**output, **fields, "took": format_duration(time.perf_counter() - self._started)}
        for secret in filter(None, self._job.secrets.values()):
            for name in report.keys() & {"stdout", "stderr", "error"}:
                report[name] = report[name].replace(secret, "***")
        return report
