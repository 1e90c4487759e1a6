"""The tasks that the tests' workers run."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import mwqueue as mw


@dataclass
class Point:
    x: int
    day: date


class Rejected(Exception):
    pass


@mw.middleware
def translate_errors(job):
    try:
        yield
    except FloatingPointError as error:
        raise mw.Permanent(f"translated in {job.handler}") from error
    except BufferError:
        pass


@mw.task
def add(a: int, b: int = 1) -> int:
    return a + b


@mw.task
async def add_async(a: int, b: int = 1) -> int:
    await asyncio.sleep(0)
    return a + b


@mw.task
def echo(value):
    return value


@mw.task
def count_up(n: int) -> list[int]:
    return list(range(n))


@mw.task
def total(values: list[int]) -> int:
    return sum(values)


@mw.task
def shift(point: Point, /, *steps: int, **named: date) -> list[Point]:
    return [Point(point.x + step, named.get("day", point.day)) for step in steps]


@mw.task
def invert(n: int) -> float:
    return 1 / n


@mw.task(retries=2, backoff="1ms", retry_on=(Rejected, FloatingPointError, mw.Permanent))
def fail(kind: str) -> None:
    print("attempt", mw.current_job().attempt)
    kinds = {"custom": Rejected, "permanent": mw.Permanent, "other": KeyError, "exit": SystemExit}
    raise (kinds | {"translated": FloatingPointError, "suppressed": BufferError})[kind]("first line\nsecond: line")


@mw.task(retries=1, backoff="1h")
def recover() -> int:
    attempt = mw.current_job().attempt
    if attempt < 3:
        raise mw.Snooze(0.001)
    if attempt == 3:
        raise mw.Retry("again", after=0.001)
    return attempt


@mw.task
def unencodable() -> object:
    return object()


@mw.task
def pid() -> int:
    return os.getpid()


@mw.task
def text(size: int) -> str:
    return "x" * size


@mw.task
def reveal() -> list[str]:
    job = mw.current_job()
    print("the secret is", job.secrets["PASSWORD"])
    return [job.secrets["PASSWORD"][::-1], job.env["COLOR"]]


@mw.task
def crash(how: str) -> None:
    if how == "exit":
        os._exit(3)
    os.kill(os.getpid(), signal.SIGKILL)


def announce(directory: Path, process: int | None = None) -> None:
    mw.progress(0.5, "started")
    (directory / "pid.new").write_text(str(process or os.getpid()))
    (directory / "pid.new").rename(directory / "pid")


@mw.task
def block(directory: Path, how: str = "poll") -> int:
    """Create the file "pid", and run until the file "go" exists or the task is stopped."""
    try:
        if how in ("subprocess", "session"):
            program = subprocess.Popen(
                [sys.executable, "-c", "import signal; signal.pause()"], start_new_session=how == "session"
            )
            announce(directory, program.pid)
            program.wait()
        if how == "native":
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
            with contextlib.suppress(mw.Stopped):  # The stop can arrive before the native call has begun.
                announce(directory)
                ctypes.CDLL(None).sleep(1000)
            announce(directory)
            while True:
                ctypes.CDLL(None).sleep(1000)
        announce(directory)
        while not (directory / "go").exists():
            time.sleep(0.01)
        return mw.current_job().attempt
    finally:
        (directory / "cleaned").touch()


@mw.task
async def block_async(directory: Path) -> None:
    try:
        announce(directory)
        await asyncio.Event().wait()
    finally:
        (directory / "cleaned").touch()


arrivals = []


@mw.task
async def meet(parties: int) -> int:
    """Return when that many calls are running on the same event loop."""
    arrivals.append(asyncio.get_running_loop())
    while len(arrivals) < parties:
        await asyncio.sleep(0.01)
    return len(set(arrivals))


@mw.task
def slow_square(n: int) -> int:
    time.sleep(0.002)
    return n * n


@mw.task
def delegate(queue: str) -> int:
    return add.options(queue=queue).submit(1).result()


@mw.task
def acting_owners() -> list[str]:
    def owner() -> str:
        return str(mw.Client().request("GET", "/v1/whoami")["owner"])

    with ThreadPoolExecutor() as pool:
        return [owner(), pool.submit(owner).result()]


@mw.task
def labels() -> dict[str, str]:
    return mw.current_job().labels


@mw.task
def wait_for_child(how: str) -> int:
    queue = mw.current_job().queue
    child = add.options(queue=queue)
    if how == "nested":
        return wait_for_child.options(queue=queue).submit("result").result()
    if how == "map":
        return sum(child.map([0, 0]))
    if how == "gather":
        return sum(mw.gather([child.submit(0), child.submit(0)]))
    if how == "executor":
        with mw.Executor(queue=queue) as pool:
            return pool.submit(abs, -2).result()
    return child.submit(1).result()


@mw.task
async def await_child(how: str) -> int:
    child = add.options(queue=mw.current_job().queue)
    if how == "map":
        return sum([result async for result in await child.amap([0, 0])])
    return await (await child.asubmit(1))


@mw.task(retries=2, backoff="1ms")
def submit_children(log: Path) -> None:
    """Append the IDs of the children to a file, then snooze, fail, snooze and succeed."""
    flow = mw.Workflow()
    flow.add(add, 1)
    finishing = [add.submit(1), add.submit(1), add.map([1, 2]), flow.submit()]
    finishing += [invert.options(at_most_once=True).submit(0), invert.submit(0)]
    for child in finishing:
        child.exception()
    with log.open("a") as file:
        print(add.options(hold=True).submit(1).id, *(child.id for child in finishing), file=file)
    if (attempt := mw.current_job().attempt) < 4:
        raise Rejected if attempt == 2 else mw.Snooze(0)


@mw.task(retries=1, backoff="1ms")
def submit_fresh_child(log: str) -> None:
    with mw.without_reuse():
        fresh = mw.default_client().command("true")
    with open(log, "a") as file:
        print(fresh.id, mw.default_client().command("true").id, file=file)
    if mw.current_job().attempt == 1:
        raise mw.Snooze(0)


def _submit_and_end(log: str, endings: str) -> None:
    """Append a child's ID to a file. The letter for this call is f to fail, s to snooze, or c to crash."""
    with open(log, "a") as file:
        print(add.submit(1, 2).id, file=file)
    ending = endings[len(Path(log).read_text().split()) - 1 :][:1]
    if ending == "c":
        os._exit(1)
    if ending:
        raise OSError if ending == "f" else mw.Snooze(0)


submit_and_end = mw.task(handler="submit_and_end", retries=3, backoff="1ms")(_submit_and_end)


@mw.task(durable=True)
def submit_in_step(log: str, endings: str) -> None:
    mw.step("submit", mw.retrying(retries=3, backoff="1ms")(_submit_and_end), log, endings)


@mw.task
def save_user(user, dry_run=False):
    return user


@mw.task
def submit_same_run(key):
    submit_same_run.options(unique=key).submit(key)


@mw.task
def submit_next_run(key, options):
    return submit_next_run.options(unique=key, **options).submit(key, {"join": True}).id


@mw.task(retries=1, backoff="1ms")
def raise_mixed_group():
    if mw.current_job().attempt == 1:
        raise ExceptionGroup("g", [mw.Permanent("1"), OSError("2")])
    return mw.current_job().attempt
