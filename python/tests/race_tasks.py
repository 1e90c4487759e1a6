"""Durable functions that race steps against timers and against each other."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from durable_tasks import note

import mwqueue as mw

durable = mw.task(durable=True)
TIMEOUT = 1.5  # longer than a replay waits for a call without a reason


def _start(threads, function, *args):
    return threads.submit(contextvars.copy_context().run, function, *args)


def _wait_for(path, word):
    while word not in path.read_text().split():
        time.sleep(0.01)


async def _await_word(path, word):
    while word not in path.read_text().split():
        await asyncio.sleep(0.01)


def _pay(path, word):
    """Finish only when the race is decided, so that the load of the machine cannot change the winner."""
    _wait_for(path, word)
    time.sleep(0.5)


def _has_result(future):
    with contextlib.suppress(TimeoutError):
        future.result(TIMEOUT)
        return True
    return False


@durable
def order_in_a_thread(path: Path, how: str):
    with ThreadPoolExecutor(1) as threads:
        payment = _start(threads, mw.step, "pay", _pay, path, "late")
        is_paid = bool(concurrent.futures.wait([payment], TIMEOUT).done) if how == "wait" else _has_result(payment)
        action = "ship" if is_paid else "cancel"
        note(path, "late")
        if how != "join":
            mw.step(action, note, path, action)
    if how == "join":
        mw.step(action, note, path, action)
    mw.sleep("grace", "1h")
    return action


@durable
async def order_without_a_payment(path: Path):
    """The first attempt fails before the payment has an outcome. The second payment succeeds immediately."""
    is_first = mw.current_job().attempt == 1
    payment = asyncio.create_task(mw.astep("pay", asyncio.sleep, 3600 * is_first))
    await asyncio.wait([payment], timeout=TIMEOUT)
    action = "ship" if payment.done() else "cancel"
    await mw.astep(action, asyncio.to_thread, note, path, action)
    if is_first:
        raise ConnectionError
    await payment
    await mw.asleep("grace", "1h")
    return action


@durable
async def order_in_a_task(path: Path, how: str):
    async def pay():
        await _await_word(path, "late")
        await asyncio.sleep(0.5)

    payment = asyncio.create_task(mw.astep("pay", pay))
    if how in ("wait", "join"):
        await asyncio.wait([payment], timeout=TIMEOUT)
    else:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(asyncio.shield(payment) if how == "shield" else payment, TIMEOUT)
    action = "ship" if payment.done() and not payment.cancelled() else "cancel"
    note(path, "late")
    if how == "join":
        await payment
    await mw.astep(action, asyncio.to_thread, note, path, action)
    await mw.asleep("grace", "1h")
    return action


@durable
def quotes_in_threads(path: Path):
    answers = []

    def ask(shop, *call):
        mw.step(shop, *call)
        if shop == "fast":
            time.sleep(0.3)  # stands for computing on the result
        answers.append(shop)
        note(path, shop)

    with ThreadPoolExecutor(2) as threads:
        _start(threads, ask, "slow", _pay, path, "fast")
        _start(threads, ask, "fast", str)
    mw.sleep("grace", "1h")
    return answers


@durable
async def quotes_in_tasks(path: Path):
    answers = []

    async def ask(shop, *call):
        await mw.astep(shop, asyncio.to_thread, *call)
        if shop == "fast":
            await asyncio.sleep(0.3)
        answers.append(shop)
        note(path, shop)

    await asyncio.gather(ask("slow", _pay, path, "fast"), ask("fast", str))
    await mw.asleep("grace", "1h")
    return answers


@durable
def pool_in_another_order():
    items = list(range(12))
    with ThreadPoolExecutor(3) as threads:
        for item in items if mw.current_job().attempt == 1 else reversed(items):
            _start(threads, mw.step, f"item {item}", time.sleep, 0.05)
    mw.sleep("grace", "1h")
    return mw.current_job().attempt


@durable
async def renamed_step(path: Path):
    await asyncio.gather(*(mw.astep(name, asyncio.sleep, 0.01) for name in "ab"))
    name = "old" if mw.current_job().attempt == 1 else "new"
    await mw.astep(name, asyncio.to_thread, note, path, name)
    await mw.asleep("grace", "1h")
    return mw.current_job().attempt


@durable
def chunk(number: int):
    return mw.receive("go") if number == 0 else number


@durable
async def ingest(path: Path):
    async def branch(number):
        child = await chunk.asubmit(number)
        await mw.astep(f"note {number}", asyncio.to_thread, note, path, child.id if number == 0 else "submitted")
        await child
        await mw.astep(f"store {number}", asyncio.to_thread, note, path, f"stored-{number}")

    await asyncio.gather(*map(branch, range(4)))
