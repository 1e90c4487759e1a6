"""A child process, which imports the task modules and runs jobs.

The supervisor sends one JSON object per line: a job, a "stop" or a "log" message. The child sends "ready"
or "fatal" once, and then "progress", "output", "item", "wait", "journal", "progressed", "sigterm", "remedy", "flushed"
and "report" messages. The replies to "journal" and the request to "flush" arrive on the lifeline pipe, because a job
can occupy the thread that reads the channel. For the same reason, the process pool stops a job with a signal.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import importlib
import itertools
import json
import os
import queue
import resource
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import cast

from .._base.errors import Stopped, StopReason
from .._base.http import Document
from .._context.attempt_tasks import TrackingExecutor
from .._context.emitter import mark_worker
from .._context.job import Job, handlers
from .._context.journal import new_future
from .._context.log_records import name_tasks_in_records
from .._context.monitoring import flushers
from .._context.output import Tee, captured
from .._context.parent import Parent, reuses_children_by_default, set_process_parent
from .._context.registry import check_one_instance_per_name
from .._running import empty_list, pickled
from .._running.attempt import Attempt
from .._running.soft_timeout import raise_in_thread
from .._values.outcome import class_name
from .._values.released import reject_removed_mode
from . import django_test_settings
from .attempt_log import AttemptLog
from .flush import flush
from .settings import Settings, configure_logging
from .sigterm import SigtermMonitor
from .thread_calls import ThreadCalls
from .watchdog import kill_tree

STOP_SIGNAL = signal.SIGUSR1
_OUTPUT_INTERVAL = 1.0
_INTERRUPT_INTERVAL = 0.25


class Channel:
    """The child's side of the protocol."""

    def __init__(self, descriptor: int, settings: Settings, reasons: int = -1) -> None:
        self._reasons = reasons
        self._socket = socket.socket(fileno=descriptor)
        self._socket.set_inheritable(False)
        self._lock = threading.Lock()
        self._pid = os.getpid()
        self._settings = settings
        self._max_memory = settings.max_memory_per_child
        self._running: dict[str, tuple[Document, Attempt]] = {}
        self._got_sigterm: set[str] = set()  # by job
        self._request_numbers = itertools.count()
        self._replies: dict[int, Future[Document]] = {}
        self._log = AttemptLog(omits_successes=settings.test_log)
        self.thread_calls = ThreadCalls()
        self.sigterm = SigtermMonitor(self._on_sigterm)

    def _on_sigterm(self, is_harmful: bool) -> None:
        self._got_sigterm.update(self._running.copy())
        self.send(sigterm=is_harmful)

    def serve(self, handle: Callable[[Document], None]) -> None:
        """Pass jobs and stops to a runner, until the supervisor closes the channel."""
        with contextlib.suppress(ConnectionError):
            self.send(ready=sorted(handlers), has_flushers=bool(flushers))
            for message in map(json.loads, self._socket.makefile("rb")):
                if "log" in message:
                    self._log.log_message(message)
                else:
                    handle(message)

    @property
    def has_jobs(self) -> bool:
        return bool(self._running)

    def is_running(self, job_id: str) -> bool:
        return job_id in self._running

    def send(self, **message: object) -> None:
        if os.getpid() != self._pid:  # The task has forked.
            return
        # One line break before the message ends a line that an exception has cut off.
        data = b"\n%b\n" % json.dumps(message).encode()
        with self._lock:
            self._socket.sendall(data)

    def attempt(self, job: Document) -> Attempt:
        def report_progress(part: float, text: str) -> None:
            self.send(progress={"id": job["id"], "part": part, "text": text})

        def send_item(item: str) -> None:
            with contextlib.suppress(OSError):  # The supervisor is gone.
                self.send(item=item, id=job["id"])

        def note_progress() -> None:
            self.send(progressed=job["id"])

        def set_waiting(waiting: bool) -> None:
            self.send(wait={"id": job["id"], "waiting": waiting})

        def exchange(route: str, body: Document) -> Future[Document]:
            if os.getpid() != self._pid:
                raise RuntimeError("a forked process cannot use the task's journal; call step in the task's process")
            number = next(self._request_numbers)
            reply = self._replies[number] = new_future()
            self.send(journal={"number": number, "route": route, "body": {**body, "job": job["id"]}})
            return reply

        parent = Parent(job, set_waiting)
        if self._settings.has_task_token:
            if job.get("token_confined"):
                parent.token = ""
        elif self._settings.pool == "process":
            set_process_parent(parent)
        attempt = Attempt(Job(job, report_progress, parent), exchange, note_progress, send_item)
        self._running[job["id"]] = job, attempt
        return attempt

    def report(self, job_id: str, report: Document) -> None:
        if os.getpid() != self._pid:
            os._exit(0)
        self.sigterm.check()
        job, attempt = self._running.pop(job_id)
        set_process_parent(None)
        is_logged = self._log.log_attempt(job, attempt, report, job_id in self._got_sigterm)
        self._got_sigterm.discard(job_id)
        attempt.error = attempt.context = None  # They refer to the function's local variables.
        if attempt.is_async:
            self.thread_calls.end_job(attempt._job, attempt.is_stopping)
        reasons: Document = {"ended_tasks": True} if attempt.tasks.needs_new_process else {}
        if self._max_memory and (used := _resident_bytes()) > self._max_memory:
            reasons["excess_memory"] = used
        self.send(report={**report, "id": job_id}, is_logged=is_logged, **reasons)

    def note_stop(self, job_id: str) -> None:
        if running := self._running.get(job_id):
            running[1].note_stop()

    def note_reason(self, job_id: str, reason: StopReason) -> None:
        if running := self._running.get(job_id):
            running[1].stop_reason = reason

    def reason_of_signal(self) -> StopReason:
        """Return the reason that the supervisor has written before its stop signal."""
        with contextlib.suppress(OSError):
            return cast(StopReason, os.read(self._reasons, 64).decode() or "shutdown")
        return "shutdown"  # Another program has sent the signal.

    def read_lifeline(self, lifeline: int) -> None:
        """Deliver the replies to journal requests, until the supervisor is gone."""
        pending = bytearray()
        while chunk := os.read(lifeline, 1 << 16):
            pending += chunk
            if b"\n" in chunk:
                *lines, pending = pending.split(b"\n")
                for message in map(json.loads, lines):
                    if "flush" in message:
                        threading.Thread(target=self._flush, daemon=True).start()
                    else:
                        self._replies.pop(message["number"]).set_result(message["reply"])

    def _flush(self) -> None:
        flush()
        self.send(flushed=True)

    def monitor(self) -> None:
        """Forward signals, the jobs' output and the state of abandoned calls, until the channel closes."""
        with contextlib.suppress(ConnectionError):
            while True:
                self.sigterm.wait(_OUTPUT_INTERVAL)
                for job_id, (_, attempt) in self._running.copy().items():
                    if update := attempt.output.take_update():
                        self.send(output={"id": job_id, "update": update})
                if self._settings.pool != "solo" and (remedy := self.thread_calls.remedy(self._settings.grace)):
                    self.send(remedy=remedy)


def _resident_bytes() -> int:
    try:
        with open("/proc/self/statm", "rb") as file:
            return int(file.read().split()[1]) * resource.getpagesize()
    except OSError:  # Only the peak is available.
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


class _SerialRunner:
    """Runs one job at a time in the main thread, where a signal can interrupt blocking calls."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._loop = asyncio.Runner()
        self._has_loop = False
        self._stop: Callable[[StopReason], object] | None = None
        self._job_id = ""
        self._has_early_signal = False  # A stop signal can overtake its job, which arrives on the channel.
        signal.signal(STOP_SIGNAL, self._on_signal)

    def _on_signal(self, *_: object) -> None:
        stop, self._stop = self._stop, None
        if stop:
            self._channel.note_reason(self._job_id, reason := self._channel.reason_of_signal())
            self._channel.note_stop(self._job_id)
            stop(reason)
        else:
            self._has_early_signal = True

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        loop = self._loop.get_loop()
        if not self._has_loop:
            loop.set_default_executor(TrackingExecutor())
            self._channel.thread_calls.track(loop)
            self._has_loop = True
        return loop

    def handle(self, job: Document) -> None:
        attempt, self._job_id = self._channel.attempt(job), job["id"]
        try:
            report = self._run(attempt)
            self._stop = None
        except (Stopped, asyncio.CancelledError) as error:
            report = attempt.failure(error)
        self._channel.report(job["id"], report)

    def _run(self, attempt: Attempt) -> Document:
        """Run the job, unless a stop signal has already arrived. The supervisor reports the reason for its stop."""
        if attempt.is_async:
            loop = self._event_loop()
            self._stop = lambda reason: loop.call_soon_threadsafe(lambda: task.cancel(reason))
        else:
            self._stop = _raise_stopped
        if self._has_early_signal:
            self._has_early_signal = False
            # The supervisor replaces this outcome with its reason for the stop.
            # If another program has sent the signal, the job is queued again.
            return {"outcome": "returned"}
        if not attempt.is_async:
            return contextvars.copy_context().run(attempt.run)
        task: asyncio.Task[Document] = loop.create_task(attempt.arun(owns_loop=True))
        return loop.run_until_complete(task)


def _raise_stopped(_: StopReason) -> None:
    raise Stopped


class _ConcurrentRunner:
    """Runs plain functions in threads, and all `async def` functions on one event loop."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._threads = ThreadPoolExecutor(sys.maxsize, "task")  # The supervisor limits the number of jobs.
        self._loop = asyncio.new_event_loop()
        self._loop.set_default_executor(TrackingExecutor())
        channel.thread_calls.track(self._loop)
        self._tasks: dict[str, asyncio.Task[Document]] = {}
        self._lock = threading.Lock()
        self._thread_ids: dict[str, int] = {}  # by job
        threading.Thread(target=self._loop.run_forever, name="event-loop", daemon=True).start()

    def handle(self, message: Document) -> None:
        if "stop" in message:
            self._stop(message["stop"], message.get("reason", "shutdown"))
        elif (attempt := self._channel.attempt(message)).is_async:
            self._loop.call_soon_threadsafe(self._start_task, message["id"], attempt)
        else:
            run = functools.partial(contextvars.copy_context().run, self._run_in_thread, message["id"], attempt)
            self._start_call(message["id"], run)

    def _start_call(self, job_id: str, run: Callable[[], None]) -> None:
        self._threads.submit(run)

    def _start_task(self, job_id: str, attempt: Attempt) -> None:
        def report(task: asyncio.Task[Document]) -> None:
            del self._tasks[job_id]
            fields = attempt.failure(Stopped()) if task.cancelled() else task.result()
            self._channel.report(job_id, fields)

        self._tasks[job_id] = self._loop.create_task(attempt.arun())
        self._tasks[job_id].add_done_callback(report)

    def _run_in_thread(self, job_id: str, attempt: Attempt) -> None:
        try:
            with self._lock:
                if attempt.is_stopping:  # The stop has arrived before this thread has started.
                    raise Stopped
                self._thread_ids[job_id] = threading.get_ident()
            report = attempt.run()
            with self._lock:
                self._thread_ids.pop(job_id, None)
                raise_in_thread(threading.get_ident(), None)
        except Stopped as error:
            report = attempt.failure(error)
        self._channel.report(job_id, report)

    def _stop(self, job_id: str, reason: StopReason) -> None:
        self._channel.note_reason(job_id, reason)
        self._channel.note_stop(job_id)
        self._loop.call_soon_threadsafe(lambda: job_id in self._tasks and self._tasks[job_id].cancel(reason))
        with self._lock:
            if thread_id := self._thread_ids.pop(job_id, None):
                raise_in_thread(thread_id, Stopped)


class SoloRunner(_ConcurrentRunner):
    """Runs a plain function in the main thread, unless that is busy, as it is while a parent waits for its child."""

    def __init__(self, channel: Channel) -> None:
        super().__init__(channel)
        self._calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._main_job = ""
        self._main_thread = threading.get_ident()
        signal.signal(STOP_SIGNAL, lambda *_: None)

    def main_thread_calls(self) -> Iterator[Callable[[], None]]:
        """Yield the calls that the main thread must run, until `close` is called."""
        while call := self._calls.get():
            yield call

    def close(self) -> None:
        """End `main_thread_calls`."""
        self._calls.put(None)

    def _start_call(self, job_id: str, run: Callable[[], None]) -> None:
        if self._channel.is_running(self._main_job):
            super()._start_call(job_id, run)
        else:
            self._main_job = job_id
            self._calls.put(run)

    def _stop(self, job_id: str, reason: StopReason) -> None:
        super()._stop(job_id, reason)
        if job_id == self._main_job:
            threading.Thread(target=self._interrupt_main_thread, args=(job_id,), daemon=True).start()

    def _interrupt_main_thread(self, job_id: str) -> None:
        """Interrupt a blocking call with a signal, whose handler receives the pending exception.

        The signal is repeated, because it has no effect if it arrives just before the system call starts.
        """
        while self._channel.is_running(job_id):
            signal.pthread_kill(self._main_thread, STOP_SIGNAL)
            time.sleep(_INTERRUPT_INTERVAL)


def _import_tasks(settings: Settings) -> None:
    is_for_django_test = django_test_settings.apply()
    if settings.django:
        importlib.import_module("mwqueue._worker.django_setup").setup_worker()
    elif is_for_django_test:  # As in the test's own process, the modules can import models.
        importlib.import_module("django").setup()
    for module in settings.modules:
        importlib.import_module(module)
        django_test_settings.apply()  # if the module has configured Django
    reject_removed_mode()
    check_one_instance_per_name()
    reuses_children_by_default()  # validates the variable
    if settings.allow_pickle:
        pickled.register()
    else:
        handlers.pop(pickled.HANDLER, None)
    if handlers:
        empty_list.register()


def _describe_load_failure(error: BaseException, settings: Settings) -> str:
    if isinstance(error, ModuleNotFoundError) and error.name in settings.modules:
        return f"{error} in {os.getcwd()} or PYTHONPATH"
    text = "".join(traceback.format_exception(error))
    if class_name(error) == "django.core.exceptions.AppRegistryNotReady" and not settings.django:
        text += "mwqueue: hint: add --django, which sets up Django before it imports the modules"
    return text


def load(settings: Settings) -> str:
    """Prepare this process for running jobs. Return the description of a failure, or an empty string."""
    os.register_at_fork(after_in_child=lambda: captured.set(None))
    sys.stdout, sys.stderr = Tee("stdout", sys.stdout), Tee("stderr", sys.stderr)
    name_tasks_in_records()
    del sys.argv[1:]
    try:
        _import_tasks(settings)
    except (Exception, SystemExit) as error:
        return _describe_load_failure(error, settings)
    configure_logging(settings)  # unless the modules have configured logging
    mark_worker()
    return ""


def _die_with_supervisor(channel: Channel, lifeline: int) -> None:
    try:
        channel.read_lifeline(lifeline)
    finally:
        kill_tree(os.getpid())


def main() -> None:
    """Serve the supervisor until it closes the channel."""
    descriptor, lifeline, reasons = map(int, sys.argv[1:4])
    settings = Settings(**json.loads(sys.argv[4]))
    channel = Channel(descriptor, settings, reasons)
    os.set_inheritable(lifeline, False)
    os.set_inheritable(reasons, False)
    os.set_blocking(reasons, False)
    threading.Thread(target=_die_with_supervisor, args=(channel, lifeline), daemon=True).start()
    channel.sigterm.install()
    threading.Thread(target=channel.monitor, daemon=True).start()
    if problem := load(settings):
        channel.send(fatal=problem)
        return
    channel.sigterm.install()  # The modules may have set a handler, but only the supervisor may stop jobs.
    runner = _SerialRunner(channel) if settings.pool == "process" else _ConcurrentRunner(channel)
    channel.serve(runner.handle)
    flush()  # A thread that never ends would prevent the exit handlers from running.
