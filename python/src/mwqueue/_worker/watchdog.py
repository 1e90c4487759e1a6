"""A process that outlives a killed supervisor. It kills the children, and then ends the leases.

The supervisor sends its whole state as one line of JSON after every change.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import logging
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from .._base.config import Login
from .._base.errors import Error
from .._base.http import Interrupted, Transport

log = logging.getLogger("mwqueue.worker")

_BOOTSTRAP = "from mwqueue._worker.watchdog import main; main()"
_REQUEST_TIMEOUT, _PATIENCE = 1.0, 5.0


class Watchdog:
    """The supervisor's side of the watchdog."""

    def __init__(self, login: Login) -> None:
        self._login = dataclasses.asdict(login)
        self._process: subprocess.Popen[bytes] | None = None
        self._has_leases = False

    def update(self, groups: Iterable[int], instances: list[str]) -> None:
        """Replace the process groups and the worker instances. It starts the watchdog if none is running."""
        state = {"login": self._login, "groups": list(groups), "instances": instances}
        self._has_leases = bool(instances)
        try:
            if not self._process or self._process.poll() is not None:
                self._process = subprocess.Popen(
                    [sys.executable, "-c", _BOOTSTRAP],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    start_new_session=True,
                )
            assert self._process.stdin
            self._process.stdin.write(json.dumps(state).encode() + b"\n")
            self._process.stdin.flush()
        except OSError as error:
            log.warning("cannot run the watchdog: %s; after a crash, tasks wait until the lease expires", error)

    def close(self) -> None:
        """Let the watchdog end the remaining leases and exit. The children must have exited."""
        if self._process:
            if not self._has_leases:
                self._process.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.communicate(timeout=_REQUEST_TIMEOUT)


def kill_tree(leader: int) -> None:
    """Kill a child's process group. On Linux, also kill the groups that its descendants have created."""
    groups, pending = {leader}, [leader]
    while pending:
        with contextlib.suppress(OSError):  # The process has exited.
            groups.add(os.getpgid(pid := pending.pop()))
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                pending += map(int, children.read_text().split())
    # The job must not see its subprocess die and continue, but a caller can only kill itself last.
    for group in sorted(groups, key=lambda group: (group == os.getpgrp(), group != leader)):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(group, signal.SIGKILL)


def _expire(transport: Transport, instance: str) -> None:
    deadline = time.monotonic() + _PATIENCE
    while time.monotonic() < deadline:
        try:
            with transport.open("POST", f"/remote-workers/{instance}/expire", None, _REQUEST_TIMEOUT):
                return
        except Interrupted:
            time.sleep(0.05)
        except Error:  # The lease has ended, or it will time out.
            return


def main() -> None:
    """Wait until the supervisor is gone, and clean up after it."""
    for number in signal.SIGTERM, signal.SIGINT, signal.SIGHUP:
        signal.signal(number, signal.SIG_IGN)
    state = None
    for line in sys.stdin.buffer:
        if line.endswith(b"\n"):
            state = json.loads(line)
    if not state:
        return
    for group in state["groups"]:
        kill_tree(group)
    for instance in state["instances"]:
        _expire(Transport(Login(**state["login"]), retry_for=0, outlasts_proxy=True), instance)
