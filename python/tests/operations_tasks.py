"""The tasks of test_operations.py."""

import asyncio
import contextlib
import ctypes
import logging
import os
import signal
import subprocess
import time
from pathlib import Path

from tasks import add, announce

import mwqueue as mw


class Tracker(logging.Handler):
    """Stands for an error tracker."""

    def emit(self, record):
        print("tracked", record.levelname, bool(record.exc_info), self.format(record).replace("\n", " "))


def wait_for(path):
    while not path.exists():
        time.sleep(0.01)


@mw.task
def start_tracker() -> None:
    logging.getLogger("mwqueue.task").addHandler(Tracker())


@mw.failure_hook
def record(failure: mw.Failure) -> None:
    directory = Path(mw.current_job().labels["directory"])
    with (directory / "failures").open("a") as file:
        print(failure.handler, failure.attempts, failure.args, failure.kwargs, failure.error, file=file)


@mw.task
def chatter(directory: Path, size: int = 0) -> None:
    print("början\n", end="")  # A heartbeat could separate two writes.
    announce(directory)
    wait_for(directory / "go")
    print("x" * size, "\udcff")


@mw.task(secrets={"TOKEN": "leaked"})
def leak(prefix: str) -> str:
    return prefix + mw.current_job().secrets["TOKEN"]


def log_in(runs: Path) -> str:
    with runs.open("a") as file:
        file.write("ran\n")
    return mw.current_job().secrets["TOKEN"]


def ignore_step_errors(runs: Path) -> None:
    for name in "first", "second":
        with contextlib.suppress(Exception):
            mw.step(name, lambda: log_in(runs))


@mw.task(secrets={"TOKEN": "leaked"}, retries=2, durable=True)
def leak_in_declared_step(runs: Path) -> None:
    ignore_step_errors(runs)


@mw.task(secrets={"TOKEN": "leaked"}, retries=2, durable=True)
async def leak_beside_sleep(runs: Path) -> None:
    async def slow_log_in() -> str:
        await asyncio.sleep(0.3)  # The sleep suspends the task first.
        return log_in(runs)

    await asyncio.gather(mw.astep("log in", slow_log_in), mw.asleep("nap", 1))


@mw.task
def allocate(size: int) -> int:
    allocate.kept = b"x" * size
    return os.getpid()


@mw.task
def first_attempt_blocks(directory: Path, how: str) -> int:
    if (attempt := mw.current_job().attempt) > 1:
        return attempt
    script = f"cd {directory}; echo {os.getpid()} > new; mv new pid; sleep 1000"
    if how == "unchecked":
        os.system(script)
    elif how == "checked":
        subprocess.run(script, shell=True, check=True)
    elif how == "gil":
        ctypes.PyDLL(None).system(script.encode())
    else:
        signal.signal(signal.SIGTERM, signal.SIG_DFL if how == "default" else lambda *_: (directory / "go").touch())
        announce(directory)
        wait_for(directory / "go")
    return attempt


@mw.task
def signal_own_group() -> None:
    os.system("kill 0")


@mw.task
def late_parent(directory: Path) -> int:
    announce(directory)
    wait_for(directory / "go")
    return add.options(queue=mw.current_job().queue).submit(1).result()


@mw.task
def descend(levels: int) -> list[str]:
    job = mw.current_job()
    child = descend.options(queue=job.queue, key=job.task_id if levels == 1 else None)
    return [job.task_id, *(child.submit(levels - 1).result() if levels else ())]
