"""The pool "solo", which runs tasks in the worker's own process, where a debugger and the terminal can reach them.

The main thread plays the part of a child. The supervisor runs in another thread, and uses the same protocol.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import io
import os
import signal
import socket
import sys
import threading
from collections.abc import Mapping
from concurrent.futures import Future

from .._base.http import Transport
from . import child, reload
from .flush import flush
from .process import Process
from .settings import Settings, configure_supervisor_logging
from .supervisor import Supervisor


class _OwnProcess(Process):
    """The supervisor ends this process only when the worker exits."""

    def retire(self) -> None:
        self._loop.call_soon(self._finish, 0)

    def kill(self) -> None:
        self._loop.call_soon(self._finish, -signal.SIGKILL)


def serve(settings: Settings, transport: Transport, reloads: bool, environment: Mapping[str, str]) -> None:
    """Serve until a signal arrives. A reload runs the command again, with the environment that it started with."""
    sources, directory = reload.Sources(settings.modules) if reloads else None, os.getcwd()
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    ours, theirs = socket.socketpair()
    replies, lifeline = os.pipe()
    channel = child.Channel(theirs.detach(), settings)
    threading.Thread(target=channel.read_lifeline, args=(replies,), daemon=True).start()
    threading.Thread(target=channel.monitor, daemon=True).start()
    problem = child.load(settings)
    configure_supervisor_logging(settings)
    runner = child.SoloRunner(channel)
    started: Future[tuple[asyncio.AbstractEventLoop, Supervisor]] = Future()
    restarts: Future[bool] = Future()

    async def supervise() -> bool:
        supervisor = Supervisor(settings, transport, functools.partial(_OwnProcess, ours, lifeline))
        started.set_result((asyncio.get_running_loop(), supervisor))
        if sources:
            return await reload.serve_until_change(supervisor, sources)
        await supervisor.run()
        return False

    def run_supervisor() -> None:
        try:
            restarts.set_result(asyncio.run(supervise()))
        except BaseException as error:
            restarts.set_exception(error)
        if channel.has_jobs:  # Only the end of the process can end them.
            flush()
            os._exit(1)
        runner.close()

    def on_signal(*_: object) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(supervisor.on_signal, context=contextvars.Context())  # not the task's context

    def handle_signals() -> None:
        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, on_signal)

    threading.Thread(target=run_supervisor, name="mwqueue-supervisor", daemon=True).start()
    loop, supervisor = started.result()
    handle_signals()
    if problem:
        channel.send(fatal=problem)
    else:
        threading.Thread(target=channel.serve, args=(runner.handle,), daemon=True).start()
    for call in runner.main_thread_calls():
        call()
        handle_signals()  # pdb takes over Ctrl-C.
    flush()
    if restarts.result():
        os.chdir(directory)
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment)
