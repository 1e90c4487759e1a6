"""The worker's life cycle: start-up, registration, signals and shutdown."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
import time

from .. import __version__
from .._http import Document, Transport
from .lease import Caller, Lease, LeaseExpired
from .pool import Pool
from .settings import Settings, WorkerError

log = logging.getLogger("mwqueue.worker")


class Supervisor:
    """Runs a pool, and registers again whenever its lease expires."""

    def __init__(self, settings: Settings, transport: Transport) -> None:
        self._settings, self._transport = settings, transport
        self._lease: Lease | None = None
        self._shutdown = asyncio.Event()
        self._signals = 0
        self._pool = Pool(settings, self._on_report, self._on_change)

    async def run(self) -> None:
        """Serve until a signal arrives and the running jobs have finished."""
        self._main = asyncio.current_task()
        for number in signal.SIGTERM, signal.SIGINT:
            asyncio.get_running_loop().add_signal_handler(number, self._on_signal)
        try:
            if not (handlers := await self._pool.start()):
                raise WorkerError("no tasks found: name the modules that use @mwqueue.task, or add --allow-pickle")
            while not self._shutdown.is_set():
                self._lease = await self._register(handlers)
                try:
                    await self._lease.run(self._shutdown)
                except LeaseExpired:
                    log.warning("the lease has expired; killing the running tasks, which the master reassigns")
                    self._pool.stop_all("revoked", immediately=True)
                self._lease = None
        except asyncio.CancelledError:
            log.info("stopped")
        finally:
            self._main = None
            await self._pool.close()

    async def _register(self, handlers: list[str]) -> Lease:
        settings, sent = self._settings, 0.0

        def body() -> Document:
            nonlocal sent
            sent = time.monotonic()
            return {
                "name": settings.name,
                "slots": settings.concurrency,
                "handlers": handlers,
                "queues": settings.queues,
                "labels": settings.labels,
                "offers": settings.offers,
                "ttl": settings.lease,
                "host": socket.gethostname(),
                "pid": os.getpid(),
                "version": __version__,
            }

        caller = Caller(self._transport)
        try:
            registration = await caller.call("POST", "/remote-workers", body, 10)
        finally:
            caller.close()
        log.info("ready as %s with %d slots: %s", registration["instance"], settings.concurrency, ", ".join(handlers))
        return Lease(self._transport, self._pool, settings.concurrency, registration, sent)

    def _on_report(self, report: Document) -> None:
        if self._lease:
            self._lease.report(report)

    def _on_change(self) -> None:
        if self._lease:
            self._lease.send_heartbeat_soon()

    def _on_signal(self) -> None:
        self._signals += 1
        self._shutdown.set()
        if not self._lease or self._signals > 2:
            if self._main:
                self._main.cancel()
        elif self._signals == 1:
            log.info("draining: waiting for the running tasks; send the signal again to stop them")
            if self._settings.drain_timeout is not None:
                asyncio.get_running_loop().call_later(self._settings.drain_timeout, self._pool.stop_all, "interrupted")
        else:
            self._pool.stop_all("interrupted")
