"""Starts the working tree's server and master on a queue that a release has recorded."""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from support import REPOSITORY, daemon, eventually, free_address, run

import mwqueue as mw
from mwqueue.testing import Worker, find_mw

RECORDINGS = REPOSITORY / "internal/testing/upgrade/testdata"
FOREVER = "876000h"
SEGMENT_SIZE = 16 << 20  # A recording omits the zeros at the end of a log segment.


@dataclass
class ResumedQueue:
    direct_env: dict[str, str]
    user_env: dict[str, str]
    worker_env: dict[str, str]
    step_log: Path

    def worker(self, *arguments: str) -> Worker:
        return Worker(arguments, {**self.worker_env, "STEP_LOG": str(self.step_log)})

    def mw(self, *arguments: str) -> str:
        """Run a command with the user's token, and return its output."""
        return run(find_mw(), *arguments, env=self.user_env).strip()

    def steps(self) -> list[str]:
        """Return the sorted lines that the workers have logged."""
        return sorted(self.step_log.read_text().splitlines())


@contextlib.contextmanager
def resumed_queue(commit: str, name: str, directory: Path) -> Iterator[ResumedQueue]:
    """Resume a recorded queue. The default client has its user's token."""
    recording = RECORDINGS / commit
    shutil.copytree(recording / name, directory / "server")
    for segment in directory.glob("server/*.log"):
        os.truncate(segment, SEGMENT_SIZE)
    env = {"MW_ACCESS": "none", "MW_DATA": str(directory), "MW_SESSION_TIMEOUT": "40s"}
    with daemon("server", "--listen=127.0.0.1:0", f"--data={directory}/server", env=env) as server:
        env["MW_SERVERS"] = server.stdout.readline().split()[-1]
        if (recording / f"{name}-blobs").exists():
            _relocate_store(shutil.copytree(recording / f"{name}-blobs", directory / "blobs"), env)
        api = free_address()
        flags = f"--api-listen={api}", "--listen=127.0.0.1:0", f"--retention={FOREVER}", f"--history={FOREVER}"
        with daemon("master", *flags, env=env):
            tokens = (recording / f"{name}-tokens.txt").read_text().split()
            user, worker = ({"MW_URL": f"http://{api}", "MW_TOKEN": token} for token in tokens)
            eventually(lambda: subprocess.run([find_mw(), "ps"], env=user, capture_output=True).returncode == 0)
            with mw.Client(*user.values()) as client:
                previous = mw.set_default_client(client)
                try:
                    yield ResumedQueue(env, user, worker, directory / "steps")
                finally:
                    mw.set_default_client(previous)


def _relocate_store(blobs: Path, env: dict[str, str]) -> None:
    store = run(find_mw(), "zk", "get", "/blobstore", env=env)
    old_path = re.search(r'"url":"([^"]+)"', store)[1]
    run(find_mw(), "zk", "set", "/blobstore", store.strip().replace(old_path, str(blobs)), env=env)


def with_key(key: str) -> mw.Handle[Any]:
    """Return the handle of the task that has an idempotency key at present."""
    client = mw.default_client()
    return client.attach(client.request("GET", f"/v1/keys?key={key}")["id"])
