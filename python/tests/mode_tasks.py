"""The tasks of test_modes_agree.py."""

import asyncio
import sys
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import mwqueue as mw


@dataclass
class Order:
    day: date
    prices: tuple[int, ...]


@mw.task
def echo(value=None):
    return value


@mw.task
def same_order(order: Order) -> Order:
    return order


@mw.task
def invert(n: int) -> float:
    return 1 / n


@mw.task
def total(numbers: list[float]) -> float:
    return sum(numbers)


def _end(how):
    job = mw.current_job()
    if how == "unencodable":
        return object()
    if how == "exit":
        sys.exit(3)
    if how == "permanent":
        raise mw.Permanent(f"attempt {job.attempt}")
    if how == "unlisted":
        raise KeyError(job.attempt)
    if how == "always" or (how == "once" and job.attempt == 1):
        raise OSError(f"attempt {job.attempt}")
    if how in ("snooze", "retry") and job.attempt == 1:
        raise mw.Snooze(0) if how == "snooze" else mw.Retry("later", after=0)
    return [job.attempt, job.labels, job.env]


@mw.task(retries=1, backoff="1ms", retry_on=OSError)
def end(how):
    return _end(how)


@mw.task(retries=1, backoff="1ms", retry_on=OSError)
async def aend(how):
    await asyncio.sleep(0)
    return _end(how)


_loops = []


@mw.task
async def has_first_loop():
    """Like a connection pool, which works only on the loop that has first used it."""
    _loops.append(asyncio.get_running_loop())
    return _loops[0] is _loops[-1]


@mw.task
def own_loop():
    return asyncio.run(asyncio.sleep(0, "ran"))


@mw.task
def parent():
    return has_first_loop.submit().result(), invert.submit(0).exception().remote_type


@mw.task
async def async_parent():
    children = await asyncio.gather(has_first_loop.asubmit(), own_loop.asubmit())
    return [await child for child in children]


@mw.task
async def blocking_parent():
    return await aend.submit("well")


@mw.task(durable=True)
async def durable_parent():
    return await (await aend.asubmit("well")), await mw.areceive("go")


@mw.task(durable=True)
async def fails_after_message():
    await mw.areceive("go")
    await invert.asubmit(0)
    return "the child's exception has not reached the parent"


class Row:
    """Like a Django model, which has no encoding."""


@mw.task(ignore_result=True)
def save(n=0) -> Row:
    return Row()


@mw.task(retries=1, retry_on=())
def retry_at(when):
    if mw.current_job().attempt == 1:
        raise mw.Retry("busy", after=when)
    return "retried"


@mw.task
async def poll(log):
    with mw.without_reuse():
        child = await echo.asubmit()
    with open(log, "a") as file:
        print(child.id, file=file)
    if mw.current_job().attempt < 3:
        raise mw.Snooze(0)
    return len(set(Path(log).read_text().split()))


@mw.failure_hook
def note_failed_step(failure):
    Path(mw.current_job().labels["log"]).write_text(f"{failure.step} {failure.error.remote_type}")
