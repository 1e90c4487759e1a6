"""The tasks of test_durable.py. They note their effects in a file."""

import asyncio
import contextlib
import functools
import os
import time
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import mwqueue as mw


@dataclass
class Receipt:
    total: Decimal
    lines: tuple[int, ...]


class Declined(ConnectionError):
    def __init__(self, *, status):
        super().__init__("declined")
        self.status = status


VALUES = [None, "", (1, 2), {1: b"\xff"}, {3}, datetime(2030, 1, 2, tzinfo=UTC), float("inf"), "é" * 100_000]


def note(path, text):
    with path.open("a") as file:
        print(text, file=file)
    return text


def receipt() -> Receipt:
    return Receipt(Decimal("1.10"), (1, 2))


def poll(topic, timeout=0):
    try:
        return mw.receive(topic, timeout)
    except mw.ReceiveTimeout:
        return "timeout"


@mw.task(durable=True)
def order(path: Path):
    charges = [mw.step("charge", note, path, f"charge-{n}") for n in range(2)]
    approval = mw.receive("approval", returns=Receipt)
    mw.sleep("month", "30d")
    return [*charges, approval == receipt(), mw.step("ship", note, path, "ship")]


@mw.task(durable=True)
async def async_order(path: Path):
    charges = await asyncio.gather(*(mw.astep("charge", asyncio.to_thread, note, path, f"charge-{n}") for n in (0, 1)))
    approval = await mw.areceive("approval", returns=Receipt)
    await mw.asleep("month", "30d")
    return [*charges, approval == receipt(), await mw.astep("ship", asyncio.to_thread, note, path, "ship")]


@mw.task(durable=True)
def typed():
    for value in VALUES:
        assert repr(mw.step("value", lambda each: each, value)) == repr(value)
    assert mw.step("annotated", receipt) == mw.step("partial", functools.partial(receipt)) == receipt()
    assert mw.step("class", Receipt, Decimal("1.10"), (1, 2)) == receipt()
    assert mw.step("method", "a".upper) == "A"
    mw.sleep("replay", "1h")


@mw.task(durable=True)
def swallow(path: Path, then):
    try:
        mw.sleep("month", "30d")
    except Exception:
        note(path, "caught")
    except BaseException:
        if then == "raise":
            raise ValueError("wrapped") from None
        with contextlib.suppress(BaseException):
            mw.step("early", note, path, "early")
        return "swallowed"
    return "slept"


@mw.task(durable=True)
async def sleep_beside_a_step(path: Path):
    async def outlast_the_sleep():
        note(path, "started")
        await asyncio.sleep(0.1)

    async with asyncio.TaskGroup() as group:
        group.create_task(mw.astep("slow", outlast_the_sleep))
        group.create_task(mw.asleep("month", "30d"))


@mw.task(durable=True)
def retry_loop(path: Path):
    def charge(number):
        note(path, number)
        if number < 2:
            raise Declined(status=503)

    for number in range(5):
        try:
            mw.step("charge", charge, number)
            break
        except Declined as error:
            assert (error.status, str(error)) == (503, "declined")
    mw.sleep("replay", "1h")


@mw.task(durable=True, retries=1, backoff="1ms")
def flaky(path: Path, crash=False):
    def second():
        note(path, "second")
        if mw.current_job().attempt == 1:
            raise os._exit(3) if crash else OSError

    mw.step("first", note, path, "first")
    mw.step("second", second)


@mw.task(durable=True)
def read_later(count):
    mw.sleep("first", "1h")
    return [poll("inbox") for _ in range(count)]


@mw.task(durable=True)
def wait_twice(timeout):
    first = poll("inbox", timeout)
    mw.receive("continue")
    return [first, poll("inbox")]


@mw.task(durable=True)
def changing(path: Path):
    if path.with_suffix(".new").exists():
        mw.step("added", note, path, "added")
        values = mw.step("b", str, "new-b"), mw.step("a", str, "new-a")
        mw.sleep("pause", "365d")
        return list(values)
    for name in "a", "removed", "b":
        mw.step(name, note, path, name)
    mw.sleep("pause", "30d")


@mw.task
def child(path: Path):
    return note(path, "child")


@mw.task(durable=True)
def parent(path: Path, other):
    inside = mw.step("submit", lambda: child.submit(path).id)
    outside = child.submit(path)
    mw.send(other, "inbox", "hello")
    mw.sleep("replay", "1h")
    mw.gather([child.attach(inside), outside])
    return inside != outside.id


@mw.task(durable=True)
def busy(path: Path):
    while True:
        mw.step("tick", note, path, "tick")
        time.sleep(0.02)


@mw.task(durable=True)
def misuse(case):
    {
        "nested": lambda: mw.step("outer", mw.sleep, "inner", 1),
        "called": lambda: mw.step("charge", receipt()),
        "coroutine": lambda: mw.step("wait", asyncio.sleep, 0),
        "unencodable": lambda: mw.step("object", lambda: object()),
        "undeclared": lambda: mw.step("receipt", lambda: receipt()),
        "name": lambda: mw.sleep("", 1),
        "duration": lambda: mw.sleep("pause", "a month"),
        "sleep": lambda: mw.sleep("pause", 1),
    }[case]()


@mw.task(durable=True)
def ignore_refusal(path: Path, case):
    def charge():
        note(path, case)
        return mw.sleep("inner", 1) if case == "nested" else object()

    for _ in range(3):
        with contextlib.suppress(Exception):
            return mw.sleep("pause", 1) if case == "sleep" else mw.step("charge", charge)
    return "done"


def fail_once(path, name):
    if path.read_text().count(name) == 0:
        note(path, name)
        raise Declined(status=402)
    note(path, name)


@mw.task(durable=True, retries=1, backoff="1ms")
def unrelated_error(path: Path):
    try:
        mw.step("charge", fail_once, path, "charge")
    except Declined:
        mw.step("invoice", note, path, "invoice")
        fail_once(path, "unrelated")


@mw.task
def failing_child(path: Path):
    fail_once(path, "child")


@mw.task(durable=True)
def sleep_after_a_failed_child(path: Path):
    error = failing_child.submit(path).exception()
    mw.sleep("replay", "1h")
    return error is not None


@mw.task(durable=True)
def resumed_parent(path: Path, other):
    child.options(queue=mw.current_job().queue).submit(path).result()
    mw.send(other, "inbox", "hello")
    mw.step("ship", fail_once, path, "ship")


@mw.task
def wait_in_order(path: Path, key):
    same_key = child.options(queue=key, order_key=key)
    flow = mw.Workflow()
    flow.add(same_key, path)
    handle, errors = same_key.submit(path), []
    for wait in handle.result, lambda: mw.gather([handle]), lambda: asyncio.run(handle.aresult()), flow.submit().result:
        try:
            wait()
        except mw.Error as error:
            errors.append("would deadlock" in str(error))
    return [*errors, same_key.options(order_key=key + "-other").submit(path).result()]


@mw.task(retries=1, backoff="1ms")
def wait_for_a_blocker(path: Path, key, snooze=False, order_continue=False):
    child = failing_child.options(queue=key, order_key=key, order_continue=order_continue).submit(path)
    is_first = not path.with_suffix(".children").exists()
    note(path.with_suffix(".children"), child.id)
    error = child.exception()
    if snooze and is_first:
        raise mw.Snooze("1ms")
    if error and not snooze:
        raise error
    return str(error)


@mw.task(retries=2, backoff="1ms")
def undeclared(path: Path, call):
    note(path, "attempt")
    try:
        {
            "step": lambda: mw.step("ship", note, path, "ship"),
            "sleep": lambda: mw.sleep("pause", 0),
            "receive": lambda: mw.receive("inbox", 0),
        }[call]()
    except Exception:
        with contextlib.suppress(Exception):
            child.submit(path).result()
    return "ignored"


@mw.task(retries=2, backoff="1ms")
async def async_undeclared(path: Path, call):
    note(path, "attempt")
    with contextlib.suppress(Exception):
        await {
            "step": lambda: mw.astep("ship", note, path, "ship"),
            "sleep": lambda: mw.asleep("pause", 0),
            "receive": lambda: mw.areceive("inbox", 0),
        }[call]()
    return "ignored"


@mw.task(durable=bool(os.environ.get("DECLARE")))
def declared_later(path: Path, other):
    child.options(queue=mw.current_job().queue).submit(path).result()
    mw.send(other, "inbox", "hello")
    mw.step("ship", note, path, "ship")
