"""Running one job and building its report. Workers and the inline mode share this code."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import time
from collections.abc import Iterator
from typing import Any

from ._errors import Permanent, Retry, Snooze
from ._http import Document
from ._job import Job, async_scopes, handlers, middlewares, running_job
from ._journal import Exchange, Journal, running_step
from ._options import format_duration
from ._outcome import describe_exception
from ._output import Output, captured
from ._parent import running_parent

_MAX_RESULT = 64 << 20
_REOPEN_TIMEOUT = 5.0  # After a timeout, the next attempt repeats the failure, and reopens its steps then.


class FailedWithResult(Exception):
    """Wraps a handler's exception, and adds a result to the failure's report."""

    def __init__(self, error: BaseException, result: str) -> None:
        self.error, self.result = error, result


class FailedFinally(Exception):
    """Wraps a handler's exception that a retry cannot cure."""

    def __init__(self, error: BaseException) -> None:
        self.error = error


class Attempt:
    """One run of a job. `run` and `arun` return its report, whatever the function raises."""

    def __init__(self, job: Job, exchange: Exchange) -> None:
        self._journal = job._journal = Journal(job._job, exchange)
        if job._parent:
            job._parent.journal = self._journal
        self._job, self._handler = job, handlers[job.handler]
        self.output = Output(job.secrets.values())
        self.error: BaseException | None = None
        self._failure_fields: Document = {}
        self._started = time.perf_counter()
        self.is_async = self._handler.is_async

    def run(self) -> Document:
        """Run a plain function."""
        try:
            with self._scope():
                result = self._encode(self._handler.call(self._job))
        except BaseException as error:
            concurrent.futures.wait(self._journal.reopen(error), _REOPEN_TIMEOUT)
            return self.failure(error)
        return self._success(result)

    async def arun(self) -> Document:
        """Run an `async def` function."""
        try:
            async with contextlib.AsyncExitStack() as stack:
                for scope in async_scopes:
                    await stack.enter_async_context(scope())
                with self._scope():
                    result = self._encode(await self._handler.call(self._job))
        except BaseException as error:
            if requests := self._journal.reopen(error):
                await asyncio.wait([asyncio.wrap_future(each) for each in requests], timeout=_REOPEN_TIMEOUT)
            return self.failure(error)
        return self._success(result)

    @contextlib.contextmanager
    def _scope(self) -> Iterator[None]:
        job_token, output_token = running_job.set(self._job), captured.set(self.output)
        parent_token, step_token = running_parent.set(self._job._parent), running_step.set(None)
        try:
            with contextlib.ExitStack() as stack:
                for middleware in middlewares:
                    stack.enter_context(middleware(self._job))
                try:
                    yield
                except FailedWithResult as failure:
                    self._failure_fields["result"] = failure.result
                    error: BaseException = failure.error
                except FailedFinally as failure:
                    self._failure_fields["permanent"], error = True, failure.error
                except BaseException as raised:
                    error = raised
                else:
                    return
                self._journal.raise_if_ended()
                raise error
            raise error  # A middleware has suppressed the exception, but the task has no result.
        finally:
            running_job.reset(job_token)
            running_parent.reset(parent_token)
            running_step.reset(step_token)
            captured.reset(output_token)

    def _encode(self, value: object) -> str:
        self._journal.raise_if_ended()  # The function has caught the suspension.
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

    def _success(self, result: str) -> Document:
        return self._report(**self._journal.report or {"outcome": "done", "result": result})

    def failure(self, error: BaseException) -> Document:
        """Return the report for an exception."""
        if self._journal.report:
            return self._report(**self._journal.report)
        if isinstance(error, Snooze):
            return self._report(outcome="snoozed", retry_after=format_duration(error.after))
        message, traceback = describe_exception(error)
        self.error = error
        self.output.write("stderr", traceback)
        fields = self._failure_fields
        if isinstance(error, Retry):
            fields["retry_after"] = format_duration(error.after)
        elif isinstance(error, Permanent) or not isinstance(error, self._handler.retry_on):
            fields["permanent"] = True
        return self._report(outcome="failed", error=self.output.sanitize(message), **fields)

    def _report(self, **fields: Any) -> Document:
        return {**self.output.close(), **fields, "took": format_duration(time.perf_counter() - self._started)}
