"""One registration of the worker: heartbeats, fetches and reports. See docs/reference/remote-workers.md."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import math
import queue
import random
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, cast

from .._base.errors import APIError
from .._base.http import Abort, Document, Interrupted, Transport
from .journal_queue import JournalQueue
from .pool import Pool
from .stream_sender import StreamSender

if TYPE_CHECKING:
    from .._base import wire

log = logging.getLogger("mwqueue.worker")

_PREFETCH = 500  # The master decides how many jobs the worker gets beyond its slots.
_FETCH_WAIT = 20
_MAX_REPORTS = 5000
_MAX_REPORT_BYTES = 4 << 20
_MAX_FETCH_BYTES = 64 << 10  # Larger results can be rejected, so they do not travel in a fetch.
_SMALL_REPORT_BYTES = 1 << 10  # Larger reports may have to wait for the blob store.
_OMITTED_OUTPUT = "mwqueue: a proxy has rejected this output as too large; raise its limit for request bodies\n"
_LINGER, _BACKLOG_LINGER = 0.003, 0.02
_PROGRESS_INTERVAL = 0.2
_FAILOVER_TIMEOUT = 3.0  # the timeout of a heartbeat's first attempt, if there are other masters
_JOURNAL_CALLS_TIMEOUT = 5.0  # A host that has failed behind a load balancer blocks all journal calls for this long.
_ITEMS_TIMEOUT, _FIRST_ITEMS_TIMEOUT = 30.0, 5.0


class LeaseExpired(Exception):
    """The master has reassigned the worker's jobs, or may do so at any time."""


class Caller:
    """Sends requests from a daemon thread, one at a time, so that a waiting request never delays the exit.

    `check` can raise an error to prevent a request.
    """

    def __init__(self, transport: Transport, check: Callable[[], None] = lambda: None) -> None:
        self._transport, self._check = transport, check
        self._loop = asyncio.get_running_loop()
        self._requests: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._first_attempt = Abort()
        threading.Thread(target=self._serve, daemon=True).start()

    def close(self) -> None:
        """End the thread after its current request."""
        self._requests.put(None)

    def restart(self) -> None:
        """Repeat the current request. Only its first attempt is aborted, so that a slow upload can finish."""
        self._first_attempt.set()

    async def call(
        self,
        method: str,
        path: str,
        body: Callable[[], Document | bytes | None],
        timeout: float,
        first_timeout: float = 0,
        on_refusal: Callable[[Exception, int], None] | None = None,
        handles_size_limit: bool = False,
        is_shared: bool = False,
    ) -> Any:
        """Repeat a request until a master responds.

        `body` is called for each attempt, and `on_refusal` after each response that leads to a retry.
        It receives the error and the number of earlier failures.
        A proxy's status 413 counts as an outage too, unless the caller `handles_size_limit`.
        `is_shared` has the same meaning as in `Transport.open`.
        """
        failures, self._first_attempt = 0, Abort()
        while True:
            try:
                if failures:
                    return await self._once(method, path, body(), timeout, None, is_shared)
                return await self._once(method, path, body(), first_timeout or timeout, self._first_attempt, is_shared)
            except APIError as error:
                if error.code == "lease_expired":
                    raise LeaseExpired from None
                waits_for_proxy = self._transport.outlasts_proxy and _is_proxy_limit(error) and not handles_size_limit
                if error.status < 500 and error.status != 429 and not waits_for_proxy:
                    raise
                cause: Exception = error
            except Interrupted as error:
                cause = error
            if on_refusal and (not isinstance(cause, Interrupted) or cause.is_response):
                on_refusal(cause, failures)
            failures += 1
            if failures % 60 == 5:
                log.warning("cannot reach mw at %s: %s; retrying", self._transport.login.url, cause)
            await asyncio.sleep(min(1.0, 0.01 * 2 ** min(failures, 10)))

    async def post_shared(self, path: str, body: bytes, timeout: float) -> Any:
        """Send a request that several calls share. It is tried once, so `restart` makes it fail."""
        self._first_attempt = Abort()
        return await self._once("POST", path, body, timeout, self._first_attempt, is_shared=True)

    def _once(
        self, method: str, path: str, body: object, timeout: float, abort: Abort | None, is_shared: bool = False
    ) -> asyncio.Future[Document]:
        future: asyncio.Future[Document] = self._loop.create_future()

        def resolve(setter: Callable[[Any], None], value: object) -> None:
            if not future.cancelled():
                setter(value)

        def request() -> None:
            try:
                self._check()
                with self._transport.open(method, path, body, timeout, abort, is_shared=is_shared) as response:
                    document = response.document()
                self._loop.call_soon_threadsafe(resolve, future.set_result, document)
            except Exception as error:
                self._loop.call_soon_threadsafe(resolve, future.set_exception, error)

        self._requests.put(request)
        return future

    def _serve(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            while request := self._requests.get():
                request()


class Lease:
    """Exchanges jobs and reports between the master and a pool, until the lease expires."""

    def __init__(
        self, transport: Transport, pool: Pool, slots: int, registration: wire.WorkerLease, sent: float
    ) -> None:
        self._transport, self._pool, self._slots = transport, pool, slots
        self._path, self._ttl = f"/remote-workers/{registration['instance']}", registration["ttl"]
        self._renewed = sent
        self.instance: str = registration["instance"]
        self._journal_queue = JournalQueue()
        self._stream_sender = StreamSender(self._post_items)
        self._shutdown = asyncio.Event()
        self._strands_children = False  # The worker is draining, and no other worker can run its tasks.
        self._held: dict[str, wire.Job] = {}
        self._stopping: set[str] = set()
        self._reports: list[Document] = []
        self._refusals = Counter[str]()  # how often each job's report was in a refused request
        self._has_reports, self._has_news, self._is_idle = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._in_fetch: list[Document] = []  # the reports in the current fetch
        self._all_finished = asyncio.Event()
        self._draining = self._lingering = False
        self._deadline: asyncio.TimerHandle | None = None

    async def run(self) -> None:
        """Serve until `drain` is called and all jobs are reported. Raises `LeaseExpired`."""
        callers = [Caller(self._transport, self.check) for _ in range(4)]
        loops = self._heartbeats(*callers), self._fetches(callers[1]), self._send_reports(callers[2])
        watches = self._watch_expiry(), self._watch_parents(), self._drain()
        tasks = [asyncio.create_task(each) for each in (*loops, self._send_journal_calls(callers[3]), *watches)]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            for outcome in await asyncio.gather(*done, return_exceptions=True):
                if outcome:
                    raise outcome
            with contextlib.suppress(LeaseExpired, TimeoutError):
                await asyncio.wait_for(callers[2].call("DELETE", self._path, lambda: None, 5), 5)
        finally:
            self._renewed = -math.inf
            for each in (*tasks, self._deadline):
                if each:
                    each.cancel()
            for caller in callers:
                caller.close()
            self._stream_sender.close()

    def drain(self) -> None:
        """Accept no more jobs."""
        self._shutdown.set()

    def seconds_left(self) -> float:
        """Return how long the master is certain to keep the lease."""
        return self._renewed + self._ttl - time.monotonic()

    def check(self) -> None:
        """Raise `LeaseExpired` if the lease is over. The timers of a frozen process fire late."""
        if self.seconds_left() <= 0:
            raise LeaseExpired

    def holds(self, job_id: str) -> bool:
        """Report whether a job belongs to this lease."""
        return job_id in self._held

    async def share_journal_call(self, route: str, body: Document) -> Document | None:
        """Like `JournalQueue.share`, if the job may share requests."""
        job = self._held.get(body["job"])
        return await self._journal_queue.share(route, body) if job and job.get("journal_calls") else None

    def add_item(self, job_id: str, item: str) -> None:
        """Queue an item for the stream of a job's task."""
        if job := self._held.get(job_id):
            self._stream_sender.add(job_id, item, bool(job.get("secrets")))

    async def flush_items(self, job_id: str) -> None:
        """Wait until the master has the items that a job has emitted so far."""
        if flushed := self._stream_sender.flush(job_id):
            await flushed

    def kill_jobs(self) -> None:
        """Kill the jobs of an expired lease."""
        self._pool.return_queued()
        for job_id in list(self._held):
            self._pool.stop(job_id, "revoked", immediately=True)

    def report(self, report: Document) -> None:
        """Queue a job's report after its items, because the report can end the stream."""
        if report["outcome"] == "revoked":
            self._release(report["id"])
        elif flushed := self._stream_sender.flush(report["id"]):
            flushed.add_done_callback(lambda _: self._queue_report(report))
        else:
            self._queue_report(report)

    def _queue_report(self, report: Document) -> None:
        if report["id"] in self._held:
            if self._stream_sender.release(report["id"]) and not self._transport.has_old_master:
                report = report | {"lost_items": True}
            self._reports.append(report)
            if not self._lingering:
                self._has_reports.set()
            elif self._pool.is_idle:
                self._all_finished.set()

    def send_heartbeat_soon(self) -> None:
        """Publish new progress, new output or a new number of lent slots."""
        self._has_news.set()

    def _release(self, job_id: str) -> None:
        self._held.pop(job_id, None)
        self._stopping.discard(job_id)
        self._refusals.pop(job_id, None)
        self._journal_queue.release(job_id)
        self._stream_sender.release(job_id)
        if not self._held:
            self._is_idle.set()

    async def _drain(self) -> None:
        await self._shutdown.wait()
        self._draining = True
        self._has_news.set()
        self._pool.return_queued()
        for report in self._in_fetch:  # A waiting fetch acknowledges its reports too late.
            self.report(report)
        while self._held:
            self._is_idle.clear()
            await self._is_idle.wait()

    async def _watch_expiry(self) -> None:
        while (remaining := self.seconds_left()) > 0:
            await asyncio.sleep(remaining)
        raise LeaseExpired

    async def _watch_parents(self) -> None:
        """Interrupt the jobs that keep a drain waiting for tasks that the drain keeps from running."""
        step, waited = 0.25, 0.0
        while True:
            await asyncio.sleep(step)
            if not self._strands_children:
                waited = 0
            elif self._pool.only_waits and (waited := waited + step) >= self._ttl / 2:
                log.warning("stopping the tasks that wait for other tasks, because no other worker replaces this one")
                self._pool.stop_all("interrupted")
                waited = 0

    async def _heartbeats(self, caller: Caller, *others: Caller) -> None:
        sent, lent, with_output, has_substitute = 0.0, 0, True, False
        timeout = self._ttl / 3
        first_timeout = min(timeout, _FAILOVER_TIMEOUT) if len(self._transport.masters) > 1 else timeout

        def body() -> Document:
            nonlocal sent, lent
            sent, lent = time.monotonic(), self._pool.lent_slots
            self._has_news.clear()
            progress = list(self._pool.progress.values())[:400]
            fields = {"draining": self._draining, "lent": lent, "progress": progress}
            if overdue := self._pool.overdue():
                fields["overdue"] = overdue
            return {**fields, "output": output} if with_output and (output := self._pool.live_output()) else fields

        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(self._ttl / 4, 5)):
                    await self._has_news.wait()
            started = time.monotonic()
            try:
                state: wire.DrainState = await caller.call(
                    "POST", self._path + "/heartbeat", body, timeout, first_timeout, handles_size_limit=with_output
                )
            except APIError as error:
                if error.status != 413 or not with_output:
                    raise
                log.info("output appears only when a task ends, because the master has rejected it: %s", error)
                with_output = False
                self._has_news.set()
                continue
            if sent - started >= first_timeout:  # The other requests may still wait for a frozen master.
                for other in others:
                    other.restart()
            if lent:
                has_substitute = state.get("substitute", False)
            self._strands_children = (self._draining or state["draining"]) and not has_substitute
            self._renewed = sent
            if self._deadline:
                self._deadline.cancel()
            if "stop_in" in state:
                loop = asyncio.get_running_loop()
                self._deadline = loop.call_later(state["stop_in"], self._pool.stop_all, "interrupted")
            await asyncio.sleep(_PROGRESS_INTERVAL)

    async def _fetches(self, caller: Caller) -> None:
        def body() -> Document:
            held = self._held.keys() - {report["id"] for report in self._in_fetch}
            room = 0 if self._draining else max(0, self._slots + self._pool.lent_slots + _PREFETCH - len(held))
            fields = {"held": list(held), "stopping": list(self._stopping), "reports": self._in_fetch}
            # The report of a stopping job does not end this fetch, which would keep counting its slot as busy.
            wait = 1 if self._stopping & held else _FETCH_WAIT
            return {**fields, "reports_overdue": True, "max": room, "wait": 0 if is_busy else wait}

        def fetch() -> Awaitable[wire.Fetched]:
            path = self._path + "/fetch"
            return caller.call(
                "POST",
                path,
                body,
                _FETCH_WAIT + 10,
                on_refusal=functools.partial(self._defer, self._in_fetch),
                handles_size_limit=bool(self._in_fetch),
            )

        with_reports = True  # until a fetch is rejected; only `_deliver` can find the report that is the cause
        while True:
            takes_reports = with_reports and not self._draining
            self._in_fetch = self._take_reports(_MAX_FETCH_BYTES) if takes_reports else []
            # A worker with a backlog of short jobs polls, so that its reports can travel in the fetches.
            self._lingering = is_busy = bool(self._in_fetch) and not self._reports and self._pool.has_backlog
            if self._reports:
                self._has_reports.set()
            try:
                fetched = await fetch()
            except APIError as error:
                may_be_a_report = self._in_fetch and error.status in (400, 413, 422)
                if not (may_be_a_report or _is_proxy_limit(error)):
                    raise
                with_reports = False
                self._reports[:0] = self._in_fetch
                continue
            for report in self._in_fetch:
                self._release(report["id"])
            self._in_fetch = []
            self._accept(fetched)
            if (fetched["jobs"] or is_busy) and not self._pool.is_idle:
                await self._linger()

    def _accept(self, fetched: wire.Fetched) -> None:
        for stop in fetched["stop"] or ():
            if stop["id"] in self._held:
                self._stopping.add(stop["id"])
                self._pool.stop(stop["id"], stop["reason"])
        jobs = [job for job in fetched["jobs"] or () if job["id"] not in self._held]
        self._held.update({job["id"]: job for job in jobs})
        if self._draining:
            for job in jobs:
                self.report({"id": job["id"], "outcome": "returned"})
        else:
            lease_ends = self._renewed + self._ttl  # The child checks it before it starts a job.
            self._pool.add([cast("wire.Job", {**job, "lease_ends": lease_ends}) for job in jobs])

    async def _linger(self) -> None:
        """Give short jobs time to finish. Their reports then travel in the next fetch, which saves two requests."""
        self._lingering = True
        self._all_finished.clear()
        delay = _BACKLOG_LINGER if self._pool.has_backlog else _LINGER
        timer = asyncio.get_running_loop().call_later(delay, self._all_finished.set)
        await self._all_finished.wait()
        timer.cancel()

    async def _send_journal_calls(self, caller: Caller) -> None:
        path = self._path + "/journal-calls"
        await self._journal_queue.run(lambda body: caller.post_shared(path, body, _JOURNAL_CALLS_TIMEOUT))

    async def _post_items(self, body: bytes) -> None:
        def raise_refusal(cause: Exception, earlier_failures: int) -> None:
            # Only an outage or a rate limit may delay the items of all jobs.
            if isinstance(cause, APIError) and (cause.status != 429 or cause.code == "stream_full"):
                raise cause

        path, timeouts = self._path + "/stream-items", (_ITEMS_TIMEOUT, _FIRST_ITEMS_TIMEOUT)
        # The heartbeats notice an expiry too.
        with contextlib.closing(Caller(self._transport, self.check)) as caller, contextlib.suppress(LeaseExpired):
            await caller.call(
                "POST", path, lambda: body, *timeouts, on_refusal=raise_refusal, handles_size_limit=True, is_shared=True
            )

    def _take_reports(self, max_bytes: int) -> list[Document]:
        count = size = 0
        for report in self._reports[:_MAX_REPORTS]:
            size += _size(report)
            if size > max_bytes:
                break
            count += 1
        batch, self._reports = self._reports[:count], self._reports[count:]
        return batch

    async def _send_reports(self, caller: Caller) -> None:
        while True:
            await self._has_reports.wait()
            self._has_reports.clear()
            while self._reports and not self._lingering:
                batch = self._take_reports(_MAX_REPORT_BYTES) or [self._reports.pop(0)]
                await self._deliver(caller, batch)

    async def _deliver(self, caller: Caller, batch: list[Document]) -> None:
        can_shrink = len(batch) > 1 or any("result" in report or report != _abridged(report) for report in batch)
        try:
            await caller.call(
                "POST",
                self._path + "/reports",
                lambda: {"reports": batch},
                60,
                on_refusal=functools.partial(self._defer, batch),
                handles_size_limit=can_shrink,
            )
        except APIError as error:
            has_results = any("result" in report for report in batch)
            if error.status in (401, 403) or not (has_results or _is_proxy_limit(error)):
                raise
            for report in batch:
                if len(batch) == 1 and not has_results:
                    report = _abridged(report)
                elif len(batch) == 1:
                    message = f"the master rejected the result: {error}"
                    job = self._held.get(report["id"]) if report["outcome"] == "done" else None  # It has no entry yet.
                    report = {"id": report["id"], "outcome": "failed", "error": message, "permanent": True}
                    if job:
                        self._pool.log_rejection(job, report)
                await self._deliver(caller, [report])
        else:
            for report in batch:
                self._release(report["id"])

    def _defer(self, batch: list[Document], cause: Exception, earlier_failures: int) -> None:
        """Take the reports out of a refused request that may be its cause, so that they do not block the others.

        Each report returns after a random delay, which separates it from the other reports. The request continues,
        even if it is empty, so a single request waits for the end of an outage.
        """
        if "(blob store: " in str(cause):
            later = [report for report in batch if _size(report) > _SMALL_REPORT_BYTES]
            # Any output may have to wait if the master's spool is full.
            later = later or [report for report in batch if report.get("stdout") or report.get("stderr")]
            delays = 1, min(2 + len(self._held), 30)
        elif not earlier_failures:  # Another master may accept the request.
            return
        else:
            later, delays = list(batch), (0, 1)
            self._refusals.update(report["id"] for report in batch)
            if any(self._refusals[report["id"]] % 60 == 5 for report in batch):
                log.warning("cannot report a job to %s: %s; retrying", self._transport.login.url, cause)
        for report in later:
            asyncio.get_running_loop().call_later(random.uniform(*delays), self.report, report)
        deferred = {report["id"] for report in later}
        batch[:] = [report for report in batch if report["id"] not in deferred]


def _is_proxy_limit(error: APIError) -> bool:
    return error.status == 413 and not error.code


def _abridged(report: Document) -> Document:
    """Return a report without its long texts, for a proxy that has rejected it as too large."""
    short = report | {stream: _OMITTED_OUTPUT for stream in ("stdout", "stderr") if report.get(stream)}
    if "error" in report:
        short["error"] = report["error"][:_SMALL_REPORT_BYTES]
    return short


def _size(report: Document) -> int:
    """Return an upper estimate of the bytes in a report's texts."""
    return sum(len(value) * (1 if value.isascii() else 4) for value in report.values() if isinstance(value, str))
