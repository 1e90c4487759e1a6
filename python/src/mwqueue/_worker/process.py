"""The supervisor's side of one child process."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable

from .._base.errors import StopReason
from .._base.http import Document
from .settings import Settings

_BOOTSTRAP = "from mwqueue._worker.child import main; main()"

OnMessage = Callable[["Process", Document], None]
OnExit = Callable[["Process", int], None]
StartProcess = Callable[[OnMessage, OnExit], "Process"]


class _Writer:
    """Writes lines of JSON to a descriptor without blocking."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor, self._loop = descriptor, asyncio.get_running_loop()
        self._pending = bytearray()
        self._stopped = False
        os.set_blocking(descriptor, False)

    def send(self, message: Document) -> None:
        if self._stopped:
            return
        was_blocked = bool(self._pending)
        self._pending += json.dumps(message).encode() + b"\n"
        if not was_blocked and not self._write():
            self._loop.add_writer(
                self._descriptor, lambda: self._write() and self._loop.remove_writer(self._descriptor)
            )

    def stop(self) -> None:
        """Discard all further messages, so that the descriptor can be closed."""
        self._stopped = True
        self._loop.remove_writer(self._descriptor)

    def _write(self) -> bool:
        try:
            del self._pending[: os.write(self._descriptor, self._pending)]
        except BlockingIOError:
            pass
        except OSError:  # The child has exited.
            self._pending.clear()
        return not self._pending


class Process:
    """The connection to a process that runs jobs. Subclasses control that process."""

    def __init__(self, channel: socket.socket, lifeline: int, on_message: OnMessage, on_exit: OnExit) -> None:
        self._socket, self._lifeline, self._on_message, self._on_exit = channel, lifeline, on_message, on_exit
        self._loop = asyncio.get_running_loop()
        self.pid = os.getpid()
        self._incoming = bytearray()
        self._messages, self._replies = _Writer(self._socket.fileno()), _Writer(self._lifeline)
        self._exited = False
        self._socket.setblocking(False)
        self._loop.add_reader(self._socket, self._read)

    def send(self, message: Document) -> None:
        """Send a message without blocking."""
        self._messages.send(message)

    def respond(self, reply: Document) -> None:
        """Like `send`, for the reply to a journal request, or another message that a running job must not delay."""
        self._replies.send(reply)

    def stop_job(self, job_id: str, reason: StopReason) -> None:
        """Raise `Stopped` in a job, or cancel it."""
        self.send({"stop": job_id, "reason": reason})

    def retire(self) -> None:
        """Let an idle process exit normally."""
        raise NotImplementedError

    def kill(self) -> None:
        """Kill the process."""
        raise NotImplementedError

    @property
    def alive(self) -> bool:
        """Whether the process can still receive a job."""
        return not self._exited

    def _read(self) -> bool:
        try:
            data = self._socket.recv(1 << 17)
        except BlockingIOError:
            return False
        except OSError:
            data = b""
        if not data:
            self._loop.remove_reader(self._socket)
        self._incoming += data
        if b"\n" in data:
            *lines, self._incoming = self._incoming.split(b"\n")
            for line in filter(None, lines):
                try:
                    message = json.loads(line)
                except ValueError:  # A job was stopped while it sent its progress.
                    continue
                self._on_message(self, message)
        return bool(data)

    def _finish(self, code: int) -> None:
        if self._exited:
            return
        self._exited = True
        while self._read():
            pass
        self._loop.remove_reader(self._socket)
        self._messages.stop()
        self._replies.stop()
        self._socket.close()
        os.close(self._lifeline)
        self._on_exit(self, code)


class ChildProcess(Process):
    """A child in its own process group, which also contains the programs that its jobs start."""

    def __init__(self, settings: Settings, on_message: OnMessage, on_exit: OnExit) -> None:
        self._is_serial = settings.pool == "process"
        channel, their_channel = socket.socketpair()
        their_lifeline, lifeline = os.pipe()  # The child kills its group when this pipe closes.
        their_reasons, self._reasons = os.pipe()
        descriptors = their_channel.fileno(), their_lifeline, their_reasons
        arguments = [*map(str, descriptors), json.dumps(dataclasses.asdict(settings))]
        self._popen = subprocess.Popen(
            [sys.executable, "-u", "-c", _BOOTSTRAP, *arguments],
            stdin=subprocess.DEVNULL,
            pass_fds=descriptors,
            start_new_session=True,
        )
        their_channel.close()
        os.close(their_lifeline)
        os.close(their_reasons)
        super().__init__(channel, lifeline, on_message, on_exit)
        self.pid = self._popen.pid
        threading.Thread(target=self._wait, daemon=True).start()

    def stop_job(self, job_id: str, reason: StopReason) -> None:
        """A child that runs one job at a time gets a signal, whose handler reads the reason from a pipe."""
        if not self._is_serial:
            return super().stop_job(job_id, reason)
        if self.alive:
            with contextlib.suppress(BrokenPipeError):
                os.write(self._reasons, reason.encode())
            self._popen.send_signal(signal.SIGUSR1)

    def retire(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)

    def kill(self) -> None:
        if not self._exited:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._popen.pid, signal.SIGKILL)

    @property
    def alive(self) -> bool:
        return self._popen.returncode is None

    def _wait(self) -> None:
        code = self._popen.wait()
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(self._finish, code)

    def _finish(self, code: int) -> None:
        self.kill()
        os.close(self._reasons)
        super()._finish(code)
