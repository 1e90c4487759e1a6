"""The pool of child processes: dispatch, timeouts, cancellation, crashes, recycling and slot lending."""

from __future__ import annotations

import asyncio
import logging
import math
import signal
import time
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from .._base.errors import StopReason
from .._base.http import Document
from .._base.options import format_duration
from .._context.output import Output
from .attempt_log import AttemptLog, log_message
from .flush import FLUSH_SECONDS
from .process import Process, StartProcess
from .settings import Settings, WorkerError

if TYPE_CHECKING:
    from .._base import wire

log = logging.getLogger("mwqueue.worker")

_MAX_QUEUED_SECONDS = 1.0  # After this time, another worker may have a free slot.
_LEND_DELAY = 0.02  # A shorter wait keeps its slot.
_SPARE_SECONDS = 30.0  # Processes that were started for lent slots exit this long after the last loan.
_MAX_LOANS_PER_SLOT = 16  # the master's limit
_MAX_SIGTERMS = 3  # After this many, a task probably signals its own process group.
_LIVE_OUTPUT_BYTES, _LIVE_OUTPUT_JOBS = 64 << 10, 400  # the master's limits
_STOP_REASONS: dict[str, StopReason] = {"timed_out": "timeout", "expired": "timeout", "cancelled": "cancellation"}


class Listener(Protocol):
    """Receives the events of a pool."""

    def on_report(self, report: Document) -> None:
        """A job has ended. Each job has exactly one report."""

    def on_status_change(self) -> None:
        """The progress, the output or the number of lent slots has changed."""

    def on_journal_request(self, request: Document, respond: Callable[[Document], None]) -> None:
        """A job needs a reply from its journal."""

    def on_stream_item(self, job_id: str, item: str) -> None:
        """A job has emitted an item."""

    def on_processes_change(self) -> None:
        """A child has started or exited."""

    def on_handlers_change(self) -> None:
        """A child has loaded code that lacks one of the previous handlers."""


@dataclass(eq=False)
class _Job:
    fields: wire.Job
    received: float
    slots: int
    child: _Child | None = None
    started: float = 0
    stop_reason: str | None = None
    timer: asyncio.TimerHandle | None = None
    lend_timer: asyncio.TimerHandle | None = None
    output: Output | None = None
    final_report: Document | None = None  # It is sent when the job's process has exited.
    got_sigterm: bool = False  # A failure may be the effect of a shutdown.
    is_cut_short: bool = False  # A success may be the effect too.
    has_progressed: bool = False  # The job has completed a new entry of its journal.


@dataclass(eq=False)
class _Child:
    process: Process
    ready: bool = False
    retiring: bool = False  # The child gets no more jobs, and has been replaced.
    killed: bool = False
    has_flushers: bool = False
    handlers: frozenset[str] = frozenset()
    started_jobs: int = 0
    jobs: set[_Job] = field(default_factory=set)


class Pool:
    """Runs jobs in child processes."""

    def __init__(self, settings: Settings, listener: Listener, start_process: StartProcess) -> None:
        self._settings, self._listener, self._start_process = settings, listener, start_process
        self._loop = asyncio.get_running_loop()
        self._is_serial = settings.pool == "process"
        self._is_solo = settings.pool == "solo"  # The only child is this process, so it is never killed or replaced.
        self._children: dict[Process, _Child] = {}
        self._jobs: dict[str, _Job] = {}
        self._queued: dict[str, _Job] = {}  # oldest first
        self._free_slots = settings.concurrency
        self._return_timer: asyncio.TimerHandle | None = None
        self._closed = self._loop.create_future()
        self._closing = False
        self._started: asyncio.Future[None] = self._loop.create_future()
        self._waiting: dict[_Job, bool] = {}  # the jobs that wait for tasks, and whether each has lent its slots
        self._spare_timer: asyncio.TimerHandle | None = None
        self._unlogged: deque[Document] = deque(maxlen=1000)  # outcomes for the application's logging handlers
        self._sigterms = Counter[str]()  # by idempotency key
        self.handlers = frozenset[str]()
        self.lent_slots = 0
        self.progress: dict[str, Document] = {}

    @property
    def is_idle(self) -> bool:
        """Whether no job is running or queued."""
        return not self._jobs

    @property
    def has_backlog(self) -> bool:
        """Whether jobs are waiting for a slot."""
        return bool(self._queued)

    @property
    def only_waits(self) -> bool:
        """Whether there are jobs, and all of them are waiting for other tasks."""
        return 0 < len(self._jobs) == len(self._waiting)

    @property
    def process_groups(self) -> list[int]:
        """The process groups of the children."""
        return [] if self._is_solo else [process.pid for process in self._children]

    def live_output(self) -> list[Document]:
        """Return the latest output of the running jobs, for a heartbeat."""
        jobs = [(job_id, job.output) for job_id, job in self._jobs.items() if job.output and "index" not in job.fields]
        del jobs[_LIVE_OUTPUT_JOBS:]
        return [{"id": job_id, **output.tails(_LIVE_OUTPUT_BYTES // len(jobs))} for job_id, output in jobs]

    def overdue(self) -> list[Document]:
        """Return the jobs that are still running after their timeouts, for a heartbeat."""
        now = time.monotonic()
        return [
            {"id": job_id, "took": format_duration(now - job.started)}
            for job_id, job in self._jobs.items()
            if job.child and 0 < job.fields.get("timeout", 0) < now - job.started
        ]

    async def start(self) -> None:
        """Start the children, and wait until all of them are ready."""
        for _ in range(self._settings.concurrency if self._is_serial else 1):
            self._spawn()
        await self._started

    async def close(self) -> None:
        """Let the idle children exit, and kill the others."""
        self._closing = True
        for child in self._children.values():
            if child.ready and not child.jobs:
                self._retire(child)
            else:
                child.process.kill()
        if self._children:
            await self._closed
        while self._unlogged:  # No child is left to log them.
            AttemptLog().log_message(self._unlogged.popleft())

    def add(self, jobs: list[wire.Job]) -> None:
        """Run jobs in order, as slots become free."""
        now = time.monotonic()
        for fields in jobs:
            slots = min(fields.get("cpus", 1), self._settings.concurrency)
            self._jobs[fields["id"]] = self._queued[fields["id"]] = _Job(fields, now, slots)
        self._dispatch()
        if self._queued and not self._return_timer:
            self._return_timer = self._loop.call_later(_MAX_QUEUED_SECONDS, self._return_overdue)

    def stop(self, job_id: str, reason: str, *, immediately: bool = False) -> None:
        """Stop a job, and report `reason` as its outcome. Its process is killed after the grace period."""
        if not (job := self._jobs.get(job_id)):
            return
        if not job.child:
            self._finish(job, {"outcome": reason if reason == "revoked" else "returned"})
            return
        if not job.stop_reason:
            job.stop_reason = reason
            self._set_timer(job, self._settings.grace, self._flush_and_kill, job.child)
            job.child.process.stop_job(job_id, _STOP_REASONS.get(reason, "shutdown"))
        if immediately:
            self._kill(job.child)

    def stop_all(self, reason: str, *, immediately: bool = False) -> None:
        """Stop every job."""
        for job_id in [*self._queued, *self._jobs]:
            self.stop(job_id, reason, immediately=immediately)

    def return_queued(self) -> None:
        """Hand back the jobs that have not started."""
        for job_id in list(self._queued):
            self.stop(job_id, "returned")

    def _return_overdue(self) -> None:
        limit = time.monotonic() - _MAX_QUEUED_SECONDS
        for job_id in [job_id for job_id, job in self._queued.items() if job.received <= limit]:
            self.stop(job_id, "returned")
        self._return_timer = self._loop.call_later(0.25, self._return_overdue) if self._queued else None
        self._dispatch()

    def _spawn(self) -> None:
        if self._closing:
            return
        try:
            process = self._start_process(self._on_message, self._on_exit)
        except OSError as error:
            self._start_failed(f"cannot start a child process: {error}")
        else:
            self._children[process] = _Child(process)
            self._listener.on_processes_change()

    def _start_failed(self, message: str) -> None:
        if not self._started.done():
            self._closing = True
            self._started.set_exception(WorkerError(message))
        elif not self._closing:
            log.error("%s; retrying in 1 s", message)
            self._loop.call_later(1, self._spawn)

    def _active_children(self) -> list[_Child]:
        return [child for child in self._children.values() if not child.retiring]

    def _start_waiting(self, job: _Job) -> None:
        self._waiting[job] = False
        if self._is_serial and len(self._active_children()) < self._settings.concurrency + len(self._waiting):
            self._spawn()
        self._lend_slots()

    def _lend_slots(self) -> None:
        """Lend the slots of waiting jobs. In the process pool, each loan needs an additional ready process."""
        lenders = [job for job, has_lent in self._waiting.items() if not has_lent]
        if lenders and self._is_serial:
            ready = sum(child.ready for child in self._active_children())
            del lenders[max(0, ready - self._settings.concurrency - sum(self._waiting.values())) :]
        if not lenders:
            return
        self._waiting.update(dict.fromkeys(lenders, True))
        self.return_queued()  # Prefetched jobs must not overtake the children of the waiting jobs.
        before, limit = self.lent_slots, _MAX_LOANS_PER_SLOT * self._settings.concurrency
        self.lent_slots += sum(job.slots for job in lenders)
        if before < limit <= self.lent_slots:
            log.warning(
                "waiting tasks have lent %d slots, so this worker receives only child tasks",
                self.lent_slots,
            )
        self._listener.on_status_change()

    def _stop_waiting(self, job: _Job) -> None:
        """Reclaim the job's slots. The pool can then exceed its slots until a job finishes."""
        if job.lend_timer:
            job.lend_timer.cancel()
        if job not in self._waiting:
            return
        if self._waiting.pop(job):
            self.lent_slots -= job.slots
            self._listener.on_status_change()
        self._lend_slots()
        if self._spare_timer:
            self._spare_timer.cancel()
        self._spare_timer = self._loop.call_later(_SPARE_SECONDS, self._retire_spares)

    def _retire_spares(self) -> None:
        children = sorted(self._active_children(), key=lambda child: (not child.jobs, not child.ready))
        for child in children[self._settings.concurrency + len(self._waiting) :]:
            child.retiring = True
            self._recycle(child)

    def _dispatch(self) -> None:
        while self._unlogged and (child := self._available_child()):
            child.process.send(self._unlogged.popleft())
        while self._queued:
            job = next(iter(self._queued.values()))
            if job.slots > self._free_slots + self.lent_slots or not (child := self._available_child()):
                return
            if job.fields["handler"] not in child.handlers:
                if job.fields["handler"] in self.handlers:
                    self._adopt_handlers(child.handlers)
                self.stop(job.fields["id"], "returned")
                continue
            job.started = time.monotonic()
            # The timers of a frozen process fire late. The master records the expiry of a returned job.
            if job.started - job.received >= min(_MAX_QUEUED_SECONDS, job.fields.get("expires_in", math.inf)):
                self.stop(job.fields["id"], "returned")
                continue
            limits = {"timed_out": job.fields["timeout"]} if "timeout" in job.fields else {}
            if "expires_in" in job.fields:
                limits["expired"] = job.received + job.fields["expires_in"] - job.started
                job.fields["expires_in"] = limits["expired"]  # For the log, it counts from the job's start.
            fields = {**job.fields, "worker": self._settings.name}
            if limits:
                reason = min(limits, key=limits.__getitem__)
                self._set_timer(job, limits[reason], self.stop, job.fields["id"], reason)
                fields["stops_in"] = limits[reason]
            del self._queued[job.fields["id"]]
            job.child = child
            self._free_slots -= job.slots
            child.jobs.add(job)
            child.process.send(fields)
            child.started_jobs += 1
            if child.started_jobs == self._settings.max_tasks_per_child:
                self._replace(child)

    def _adopt_handlers(self, handlers: frozenset[str]) -> None:
        log.warning("the code has changed, and lacks the tasks %s", ", ".join(sorted(self.handlers - handlers)))
        self.handlers = handlers
        for child in self._active_children():
            if child.ready and child.handlers != handlers:
                self._recycle(child)
        self._listener.on_handlers_change()

    def _available_child(self) -> _Child | None:
        for child in self._children.values():
            if child.ready and not child.retiring and not (self._is_serial and child.jobs) and child.process.alive:
                return child
        return None

    def _set_timer(self, job: _Job, delay: float, callback: Callable[..., None], *args: object) -> None:
        if job.timer:
            job.timer.cancel()
        job.timer = self._loop.call_later(delay, callback, *args)

    def _replace(self, child: _Child) -> None:
        if not child.retiring and not self._is_solo:
            child.retiring = True
            self._spawn()

    def _recycle(self, child: _Child) -> None:
        self._replace(child)
        if child.retiring and not child.jobs:
            self._retire(child)

    def _retire(self, child: _Child) -> None:
        child.process.retire()
        self._loop.call_later(self._settings.grace, child.process.kill)

    def _kill(self, child: _Child) -> None:
        if not self._is_solo:
            child.killed = True
            child.process.kill()
            self._replace(child)

    def _flush_and_kill(self, child: _Child) -> None:
        if self._is_solo:
            log.warning("a stopped task is still running, and the solo pool cannot kill it")
        elif not child.has_flushers:
            self._kill(child)
        elif not child.killed:
            child.killed = True
            self._replace(child)
            child.process.respond({"flush": True})
            self._loop.call_later(FLUSH_SECONDS, child.process.kill)

    def _on_remedy(self, child: _Child, remedy: str) -> None:
        if not child.retiring:
            log.warning("replacing process %d, because a call in a thread has outlived its task", child.process.pid)
            self._recycle(child)
        if remedy == "kill":
            self._flush_and_kill(child)

    def _on_message(self, process: Process, message: Document) -> None:
        child = self._children[process]
        if report := message.get("report"):
            if "excess_memory" in message and not child.retiring:
                log.info("replacing process %d, which uses %d MiB", process.pid, message["excess_memory"] >> 20)
                self._replace(child)
            if "ended_tasks" in message and not child.retiring and not self._is_solo:
                log.info("replacing process %d, because a job has left asyncio tasks behind", process.pid)
                self._replace(child)
            if (job := self._jobs.get(report["id"])) and job.child is child:
                self._on_job_report(job, child, report, message["is_logged"])
        elif item := message.get("item"):
            if message["id"] in self._jobs:
                self._listener.on_stream_item(message["id"], item)
        elif progress := message.get("progress"):
            if progress["id"] in self._jobs:
                self.progress[progress["id"]] = progress
                self._listener.on_status_change()
        elif wait := message.get("wait"):
            if (job := self._jobs.get(wait["id"])) and job.child is child:
                self._stop_waiting(job)
                if wait["waiting"]:
                    job.lend_timer = self._loop.call_later(_LEND_DELAY, self._start_waiting, job)
        elif output := message.get("output"):
            if (job := self._jobs.get(output["id"])) and job.child is child:
                job.output = job.output or Output(job.fields.get("secrets", {}).values())
                job.output.apply_update(output["update"])
                self._listener.on_status_change()
        elif request := message.get("journal"):
            self._listener.on_journal_request(request, process.respond)
        elif "progressed" in message:
            if job := self._jobs.get(message["progressed"]):
                job.has_progressed = True
        elif "sigterm" in message:
            self._on_sigterm(child, is_harmful=message["sigterm"])
        elif "remedy" in message:
            self._on_remedy(child, message["remedy"])
        elif "flushed" in message:
            process.kill()
        elif "ready" in message:
            child.has_flushers = message.get("has_flushers", False)
            child.ready, child.handlers = True, frozenset(message["ready"])
            self._lend_slots()
            if not self._started.done() and all(each.ready for each in self._children.values()):
                self.handlers = child.handlers
                self._started.set_result(None)
        else:
            child.retiring = True
            self._start_failed(f"cannot load the tasks: {message['fatal']}")
        self._dispatch()

    def _on_sigterm(self, child: _Child, is_harmful: bool) -> None:
        for job in list(child.jobs):
            job.got_sigterm = True
            if is_harmful:
                job.is_cut_short = True
                self.stop(job.fields["id"], "interrupted")
        if is_harmful and child.ready:
            self._recycle(child)

    def _sigterm_outcome(self, job: _Job) -> Document:
        key = job.fields["idempotency_key"]
        self._sigterms[key] += 1
        if self._sigterms[key] <= _MAX_SIGTERMS:
            return {"outcome": "interrupted", "error": "the task's processes received SIGTERM"}
        remedy = "if a subprocess signals its process group, start it with start_new_session=True"
        return {"outcome": "failed", "error": f"the task's processes received SIGTERM repeatedly; {remedy}"}

    def _on_job_report(self, job: _Job, child: _Child, report: Document, is_logged: bool) -> None:
        is_done = report["outcome"] == "done" and not job.is_cut_short
        is_harmed = job.is_cut_short or (job.got_sigterm and report["outcome"] == "failed")
        outcome = None
        if is_harmed and job.stop_reason in (None, "interrupted"):
            outcome = self._sigterm_outcome(job)
        # A function that finishes despite a cancellation keeps its outcome, but a time limit is final.
        elif job.stop_reason and not (is_done and job.stop_reason in ("cancelled", "interrupted")):
            outcome = {"outcome": job.stop_reason}
        if outcome:
            report = {name: report[name] for name in ("stdout", "stderr", "took") if name in report} | outcome
        if outcome or not is_logged:
            self._log_in_child(job, report, None if child.killed else child)
        if job.stop_reason and self._is_serial:
            # An interrupted function can leave locks held and subprocesses running, so its process must end before
            # a retry starts. A normal exit runs the handlers with which exporters send their buffered events.
            job.final_report = report
            self._replace(child)
            child.process.retire()
            self._loop.call_later(FLUSH_SECONDS, child.process.kill)
            return
        self._finish(job, report)
        if child.retiring and not child.jobs:
            self._retire(child)

    def log_rejection(self, job: wire.Job, report: Document) -> None:
        """Log the failure that replaces a success whose report was rejected."""
        self._unlogged.append(log_message(dict(job), report))
        self._dispatch()

    def _log_in_child(self, job: _Job, report: Document, child: _Child | None = None) -> None:
        """Pass an outcome that only the supervisor knows to the logging handlers of a child, or of any child."""
        message = log_message(dict(job.fields), {**report, "progressed": job.has_progressed})
        if child and child.process.alive:
            child.process.send(message)
        else:
            self._unlogged.append(message)

    def _on_exit(self, process: Process, code: int) -> None:
        child = self._children.pop(process)
        self._listener.on_processes_change()
        for job in list(child.jobs):
            if job.final_report:
                self._finish(job, job.final_report)
                continue
            report = {"outcome": job.stop_reason or "interrupted"}
            if (job.got_sigterm or code == -signal.SIGTERM) and report["outcome"] == "interrupted":
                report = self._sigterm_outcome(job)
            elif not job.stop_reason and not child.killed:
                report = {"outcome": "failed", "error": f"the task's process {_describe_exit(code)}"}
            report |= job.output.texts() if job.output else {}
            report["took"] = format_duration(time.monotonic() - job.started)
            self._log_in_child(job, report)
            self._finish(job, report, has_crashed=report["outcome"] == "failed")
        if child.ready:
            self._replace(child)
        elif not child.retiring:
            self._start_failed(f"a child process {_describe_exit(code)} while it imported the tasks")
        if self._closing and not self._children and not self._closed.done():
            self._closed.set_result(None)
        self._dispatch()

    def _finish(self, job: _Job, report: Document, has_crashed: bool = False) -> None:
        job_id = report["id"] = job.fields["id"]
        if job.has_progressed:
            report["progressed"] = True
        if report["outcome"] in ("failed", "timed_out") and "generation" in job.fields and not has_crashed:
            report["new_children"] = True
        del self._jobs[job_id]
        self._queued.pop(job_id, None)
        self.progress.pop(job_id, None)
        self._stop_waiting(job)
        if job.timer:
            job.timer.cancel()
        if job.child:
            job.child.jobs.remove(job)
            self._free_slots += job.slots
            if self._settings.test_log and report["outcome"] not in ("done", "snoozed"):
                cause = f": {report['error']}" if "error" in report else ""
                log.warning("%s (%s) %s%s", job.fields["task"], job.fields["handler"], report["outcome"], cause)
        self._listener.on_report(report)


def _describe_exit(code: int) -> str:
    if code >= 0:
        return f"exited with code {code}"
    name = next((each.name for each in signal.Signals if each == -code), f"signal {-code}")
    return f"was killed by {name}" + (", possibly because it ran out of memory" if -code == signal.SIGKILL else "")
