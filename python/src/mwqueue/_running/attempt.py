"""Running one job and building its report. Workers and the inline mode share this code."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import json
import math
import time
from collections.abc import Callable, Iterator
from typing import Any

from .._base.errors import Cancelled, Permanent, Retry, Snooze, StopReason, stop_reason
from .._base.exception_groups import deciding_error, members, overruled_kind
from .._base.http import Document
from .._base.masking import MASKED_STDOUT, secret_in_result
from .._base.options import format_duration
from .._base.warnings import attempt_warnings, log
from .._context.attempt_tasks import AttemptTasks
from .._context.emitter import Emitter
from .._context.job import Job, async_scopes, handlers, middlewares, running_job
from .._context.journal import Exchange, Journal, block_on, running_step
from .._context.output import Output, captured
from .._context.parent import reuses_children_by_default, running_parent
from .._replay.declared import calls, children, drivers
from .._replay.declared.journal import DeclaredJournal
from .._values.codec import wire_bytes
from .._values.outcome import describe_exception

_MAX_RESULT = 64 << 20
_UNFINISHED_TASKS = (
    "the function failed before its asyncio tasks had finished, so they continue during the worker's next task; "
    "unless later tasks share them, as with a connection pool, start them in an asyncio.TaskGroup"
)


class FailedWithResult(Exception):
    """Wraps a handler's exception, and adds a result to the failure's report."""

    def __init__(self, error: BaseException, result: str) -> None:
        self.error, self.result = error, result


class FailedFinally(Exception):
    """Wraps a handler's exception that a retry cannot cure."""

    def __init__(self, error: BaseException) -> None:
        self.error = error


class Attempt:
    """One run of a job. `run` and `arun` return its report, whatever the function raises.

    `on_progress` is called once when a declared function has completed a new entry of its journal.
    `send_item` receives each item of the stream.
    """

    def __init__(
        self,
        job: Job,
        exchange: Exchange,
        on_progress: Callable[[], None],
        send_item: Callable[[str], None] = lambda _: None,
    ) -> None:
        def note_progress() -> None:
            job._has_progressed = True
            on_progress()

        self._job, self._handler = job, handlers[job.handler]
        self._journal: Journal
        if self._handler.is_durable:
            self._journal = DeclaredJournal(job._job, exchange, note_progress)
        else:
            self._journal = Journal(job._job, exchange)
        job._journal, reuses = self._journal, self._handler.reuses_children
        job._emitter = Emitter(self._journal, send_item)
        job._reuses_children = reuses_children_by_default() if reuses is None else reuses
        if job._parent:
            job._parent.journal, job._parent.reuses_children = self._journal, job._reuses_children
        self.stop_reason: StopReason = "shutdown"
        self.output = Output(job.secrets.values())
        self.error: BaseException | None = None
        self.context: contextvars.Context | None = None
        """The context variables at the function's end, before any middleware has reset them."""
        self._failure_fields: Document = {}
        self._started = time.perf_counter()
        self.is_async = self._handler.is_async
        self.tasks = AttemptTasks()

    def run(self) -> Document:
        """Run a plain function."""
        journal = self._journal
        try:
            journal.check_lease()
            if isinstance(journal, DeclaredJournal):
                self._start(journal, block_on(journal.load()))
            with self._scope():
                try:
                    with journal.function_scope():
                        value = self._call()
                finally:
                    if isinstance(journal, DeclaredJournal):
                        drivers.run(journal, children.watch_all_pending)
                result = self._encode(value)
        except BaseException as error:
            return self.failure(error)
        return self._success(result)

    async def arun(self, owns_loop: bool = False) -> Document:
        """Run an `async def` function. `owns_loop` means that the event loop stops until the next job."""
        journal = self._journal
        try:
            journal.check_lease()
            if isinstance(journal, DeclaredJournal):
                self._start(journal, await asyncio.wrap_future(journal.load()))
            async with contextlib.AsyncExitStack() as stack:
                for scope in async_scopes:
                    await stack.enter_async_context(scope())
                with self._scope():
                    result = self._encode(await self._acall(owns_loop))
        except BaseException as error:
            return self.failure(error)
        return self._success(result)

    @property
    def is_stopping(self) -> bool:
        """Whether the worker has interrupted the function."""
        return self._journal.is_stopping

    @property
    def has_progressed(self) -> bool:
        """Whether a declared function has completed a new entry of its journal."""
        return self._job._has_progressed

    def note_stop(self) -> None:
        """Record that the worker is about to interrupt the function, so that the resulting error is not an outcome."""
        self._journal.is_stopping = True

    def _start(self, journal: DeclaredJournal, reply: Document) -> None:
        journal.index(reply)
        self._job._emitter.begin_replay(reply)
        if "input" in reply:
            self._job._replace_payload(json.loads(wire_bytes(reply["input"])))

    def _call(self) -> Any:
        try:
            return self._handler.call(self._job)
        finally:
            if isinstance(self._journal, DeclaredJournal):
                drivers.run(self._journal, calls.check_path)

    async def _acall(self, owns_loop: bool) -> Any:
        """Call the function, and end the tasks that it has started."""
        journal, has_failed = self._journal, False
        self.tasks.start()
        try:
            with journal.function_scope():
                try:
                    return await self._handler.call(self._job)
                finally:
                    if isinstance(journal, DeclaredJournal):
                        await drivers.arun(journal, calls.check_path)
        except Exception as error:
            has_failed = not all(isinstance(each, Snooze) for each in members(error))
            raise
        finally:
            journal.is_closed = True
            # Later jobs may share the tasks of a plain task, such as those of a connection pool.
            await self.tasks.end(journal, all_tasks=self._handler.is_durable)
            if has_failed and owns_loop and not await self.tasks.let_others_finish(self._time_left()):
                log("unfinished_asyncio_tasks", _UNFINISHED_TASKS)
            journal.is_closed = False  # A middleware can still run a step.
            if isinstance(journal, DeclaredJournal):
                await drivers.arun(journal, children.watch_all_pending)

    def _time_left(self) -> float:
        """Return the seconds until the worker stops the job because of its timeout or expiry."""
        limit: float = self._job._job.get("stops_in", math.inf)
        return limit - (time.perf_counter() - self._started)

    @contextlib.contextmanager
    def _scope(self) -> Iterator[None]:
        job_token, output_token = running_job.set(self._job), captured.set(self.output)
        parent_token, step_token = running_parent.set(self._job._parent), running_step.set(None)
        warnings_token = attempt_warnings.set(self._journal.warnings)
        reason_token = stop_reason.set(lambda: self.stop_reason)
        try:
            with self._job._emitter.running(), contextlib.ExitStack() as stack:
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
                finally:
                    self.context = contextvars.copy_context()
                self._journal.raise_if_ended()
                raise error
            raise error  # A middleware has suppressed the exception, but the task has no result.
        finally:
            running_job.reset(job_token)
            running_parent.reset(parent_token)
            running_step.reset(step_token)
            captured.reset(output_token)
            attempt_warnings.reset(warnings_token)
            stop_reason.reset(reason_token)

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
        if problem := secret_in_result(result, self._job.secrets):
            raise Permanent(problem)
        return result

    def _success(self, result: str) -> Document:
        if self._journal.is_cancelled and not self._journal.report:
            return self._report(outcome="cancelled")
        return self._report(**self._journal.final_report() or {"outcome": "done", "result": result})

    def failure(self, error: BaseException) -> Document:
        """Return the report for an exception."""
        if report := self._journal.final_report():
            return self._report(**report)
        if self._journal.is_cancelled and all(isinstance(each, Cancelled | Snooze) for each in members(error)):
            return self._report(outcome="cancelled")
        decider = deciding_error(error, self._handler.retry_on)
        if isinstance(decider, Snooze):
            return self._report(outcome="snoozed", retry_after=format_duration(decider.after))
        message, traceback = describe_exception(error)
        self.error = error
        self.output.write("stderr", traceback)
        if isinstance(self._journal, DeclaredJournal):
            self._journal.warn_if_compensation_failed(error)
        if self._journal.is_cancelled:  # The cleanup has failed.
            return self._report(outcome="cancelled", error=self.output.sanitize(message))
        fields = self._failure_fields
        if isinstance(decider, Retry):
            fields["retry_after"] = format_duration(decider.after)
        elif isinstance(decider, Permanent) or not isinstance(decider, self._handler.retry_on):
            fields["permanent"] = True
        if not fields.get("permanent") and (kind := overruled_kind(error, decider)):
            self._journal.warnings.add(
                "exception_group",
                f"mwqueue.{kind} has no effect in a group with other kinds of exceptions; "
                "catch the group, and raise one exception",
            )
        return self._report(outcome="failed", error=self.output.sanitize(message), **fields)

    def _is_cut_short(self, report: Document) -> bool:
        """Report whether the function may lack items only because it has ended early."""
        if report["outcome"] == "failed":
            is_final = report.get("permanent") or self._job.is_last_attempt
            return not is_final or self.is_stopping or self._journal._refusal is not None
        return report["outcome"] not in ("done", "cancelled") and "awaits" not in report

    def _report(self, **fields: Any) -> Document:
        if not self._is_cut_short(fields):
            self._job._emitter.end_replay()
        self._journal.is_closed = self._job._emitter.is_closed = True
        if self.output.masks("stdout"):
            self._journal.warnings.add("masked_stdout", MASKED_STDOUT)
        warnings = self._journal.warnings.listed()
        if warnings:
            fields["warnings"] = [{"code": code, "message": self.output.sanitize(text)} for code, text in warnings]
        took = max(0.0, time.perf_counter() - self._started)  # A test can move the clock back.
        return {**self.output.close(), **fields, "took": format_duration(took)}
