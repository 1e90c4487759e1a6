"""Real queues and workers for tests. The pytest fixtures are built on these classes."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from ._api.client import Client
from ._api.handle import Handle
from ._base.errors import APIError, ConfigError, Error
from ._worker.django_test_settings import worker_environment
from ._worker.settings import TEST_LOG_VARIABLE

__all__ = ["DevCluster", "Worker", "find_mw", "skip_sleep"]

_TIMEOUT = 120


def find_mw() -> str:
    """Return the path of the mw binary: $MW_BINARY, the binary of a platform wheel, or mw in $PATH."""
    path = os.pathsep.join([sysconfig.get_path("scripts"), os.environ.get("PATH", "")])
    if found := shutil.which(os.environ.get("MW_BINARY") or "mw", path=path):
        return os.path.abspath(found)
    raise ConfigError("cannot find the mw binary: install a platform wheel, add mw to PATH, or set MW_BINARY")


def skip_sleep(task: Handle[Any], timeout: float = _TIMEOUT) -> None:
    """Wait until a task is suspended, and then end its sleep or time out its receive."""
    task = task._current()
    deadline = time.monotonic() + timeout
    while True:
        try:
            return task._backend.wake(task._ref)
        except APIError as error:
            if error.code == "finished":
                raise error from task.exception()
            if error.code != "not_suspended":
                raise
        if time.monotonic() > deadline:
            raise TimeoutError(f"{task.id} has not called sleep or receive after {timeout} s; is a worker running?")
        time.sleep(0.02)


class _Process:
    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="mwqueue-"))

    def _start(self, command: Sequence[str], env: Mapping[str, str], is_ready: Callable[[], bool]) -> None:
        with open(self.directory / "log", "wb") as log:
            self.process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + _TIMEOUT
        try:
            while not is_ready():
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise Error(f"{' '.join(command)} did not start:\n{self.log()}")
                time.sleep(0.02)
        except BaseException:
            self.stop()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.stop()

    def log(self) -> str:
        """Return the process's output so far."""
        return (self.directory / "log").read_text(errors="replace")

    def stop(self) -> None:
        """Stop the process, and delete its files."""
        for number, patience in (signal.SIGTERM, 1), (signal.SIGTERM, 30), (signal.SIGKILL, None):
            self.process.send_signal(number)
            try:
                self.process.wait(patience)
                break
            except subprocess.TimeoutExpired:
                continue
        shutil.rmtree(self.directory, ignore_errors=True)


class DevCluster(_Process):
    """A private `mw dev` on free ports. `workers` is the number of workers for commands."""

    def __init__(self, workers: int = 1) -> None:
        command = [find_mw(), "dev", f"--workers={workers}", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0"]
        super().__init__()
        env = {name: value for name, value in os.environ.items() if not name.startswith("MW_")}
        env |= {"MW_DATA": str(self.directory), "XDG_CONFIG_HOME": str(self.directory)}
        env["MW_SESSION_TIMEOUT"] = "40s"  # A stall of a busy test machine must not interrupt tasks.
        login_file = self.directory / "dev-login.json"
        self._start(command, env, login_file.exists)
        login = json.loads(login_file.read_text())
        self.url: str = login["url"]
        self.token: str = login["token"]

    @property
    def env(self) -> dict[str, str]:
        """The environment variables that connect a process to this cluster."""
        return {"MW_URL": self.url, "MW_TOKEN": self.token}

    def client(self) -> Client:
        """Return a new client."""
        return Client(self.url, self.token)

    def worker(self, *arguments: str) -> Worker:
        """Start a worker with the arguments of `python -m mwqueue worker`."""
        return Worker(arguments, self.env)


class Worker(_Process):
    """A registered Python worker that has the same module search path as this process.

    In a Django test, the worker uses the test's databases and mailers. Its log has no lines for successful tasks.
    """

    def __init__(self, arguments: Sequence[str], env: Mapping[str, str]) -> None:
        super().__init__()
        command = [sys.executable, "-m", "mwqueue", "worker", "--concurrency=2", *arguments, "--log-level=info"]
        full_env = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path)), **worker_environment(), **env}
        self._start(command, full_env | {TEST_LOG_VARIABLE: "1"}, lambda: "ready as " in self.log())
