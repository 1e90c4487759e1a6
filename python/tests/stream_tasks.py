"""The tasks of the stream tests."""

import asyncio
import contextlib
import contextvars
import multiprocessing
import os
import signal
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import mwqueue as mw

durable = mw.task(durable=True)
durable_with_retry = mw.task(durable=True, retries=1, backoff="1ms")


@dataclass
class Token:
    text: str
    day: date


def wait_for(path):
    while not path.exists():
        time.sleep(0.01)


def say(*values):
    for value in values:
        mw.emit(value)


async def asay(*values):
    say(*values)


@mw.task
def emit_all(values: list):
    say(*values)


@mw.task
def emit_kinds():
    say(None, Token("hé\n", date(2030, 1, 2)), (1, 2))
    thread = threading.Thread(target=contextvars.copy_context().run, args=(mw.emit, "thread"))
    thread.start()
    thread.join()


@mw.task
async def emit_async():
    mw.emit("loop")
    await asyncio.to_thread(mw.emit, "thread")


@mw.task
def emit_bad(kind: str):
    cycle = []
    cycle.append(cycle)
    bad = {"object": object(), "nan": float("nan"), "cycle": cycle, "surrogate": "\ud800", "large": "é" * (32 << 10)}
    say("before", bad[kind], bad[kind], "é" * ((32 << 10) - 1))
    return "done"


@mw.task
def flood(count: int, end: Path):
    say(*([n, "x" * 60_000] for n in range(count)))
    end.touch()


@mw.task(retries=1, backoff="1ms")
def fail_twice():
    mw.emit("trying")
    raise ValueError("bad")


@mw.failure_hook
def announce(failure):
    mw.emit(failure.task_id)
    Path(failure.args[0]).write_text(mw.current_job().task_id + "\n")


@mw.task(on_failure=announce)
def fail_with_hook(path: str):
    raise ValueError("bad")


@mw.task
def gated(directory: Path, parts: int):
    """Emit each number when the file with that name exists."""
    for number in range(parts):
        wait_for(directory / str(number))
        mw.emit(number)


@mw.task
def emit_secret():
    secret = mw.current_job().secrets["PASSWORD"]
    mw.emit({"text": f"it is {secret}"})


@mw.task
def relay(values: list):
    say(*(item.value for item in emit_all.submit(values).stream()))


@durable
def chat():
    for turn in range(2):
        mw.emit(f"question {turn}")
        mw.step("answer", say, f"a{turn}", f"b{turn}")
        mw.publish_state(turn)
        mw.emit(f"approve {turn}?")
        try:
            mw.emit(mw.receive("approval"))
        except mw.Suspended:
            mw.emit("suspending")
            raise


@durable
async def branches():
    async def work():
        for name in "one", "two":
            await mw.astep(name, asay, f"in {name}")
            mw.emit(f"after {name}")

    await asyncio.gather(mw.areceive("go"), work())
    mw.emit("end")


@durable_with_retry
def crash_in_step():
    def answer():
        mw.emit("partial")
        if mw.current_job().attempt == 1:
            os.kill(os.getpid(), signal.SIGKILL)
        mw.emit("whole")

    mw.step("prepare", say, "prepared")
    mw.emit("question")
    mw.step("answer", answer)
    mw.emit("end")


@durable_with_retry
async def crash_beside_branch():
    emitted = asyncio.Event()

    async def crash():
        if mw.current_job().attempt == 1:
            await emitted.wait()
            os.kill(os.getpid(), signal.SIGKILL)

    async def work():
        for name in "one", "two":
            await mw.astep(name, asyncio.sleep, 0)
            mw.emit(f"after {name}")
        emitted.set()

    await asyncio.gather(mw.astep("crash", crash), work())
    mw.emit("end")


@durable
def forward_child():
    child = emit_all.submit(["a", "b"])
    for item in child.stream():
        mw.emit(item.value)
    child.result()
    mw.emit("finished")
    mw.sleep("pause", "50ms")
    mw.emit("end")


@durable_with_retry
def fail_after_step():
    mw.emit("start")
    mw.step("prepare", say, "prepared")
    mw.emit("first")
    mw.publish_state("halfway")
    mw.emit("second")
    if mw.current_job().attempt == 1:
        raise ValueError("bad")
    mw.emit("third")


@mw.task(durable=True, retries=3, backoff="1ms")
def change_answer(attempts: list):
    number = mw.current_job().attempt
    say(*attempts[number - 1].split())
    mw.step("stored", int)
    if number < len(attempts):
        raise ValueError("bad")


@mw.task(retries=1, backoff="1ms")
def fall_silent():
    if mw.current_job().attempt == 1:
        mw.emit("x")
        raise ValueError("bad")


@durable_with_retry
def fall_silent_in_step(step_retries: int):
    tries = []

    @mw.retrying(step_retries, backoff="1ms")
    def answer():
        tries.append(None)
        if len(tries) == mw.current_job().attempt == 1:
            mw.emit("x")
            raise ValueError("bad")

    mw.step("answer", answer)


@mw.task
def emit_in_bare_thread():
    with ThreadPoolExecutor() as pool:
        return str(pool.submit(contextvars.Context().run, mw.emit, "lost").exception())


@mw.task
def emit_in_process(method: str):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
        return str(pool.submit(mw.emit, "lost").exception())


@durable
def retry_step():
    tries = []

    @mw.retrying(2, backoff="1ms")
    def answer():
        tries.append(None)
        mw.emit(len(tries))
        if len(tries) < 3:
            raise ValueError("bad")

    mw.step("answer", answer)


@durable
def count_down(left: int):
    mw.emit(left)
    if left:
        mw.continue_as_new(left - 1)


@durable
def clean_up():
    mw.emit("waiting")
    with contextlib.suppress(mw.Cancelled):
        mw.receive("never")
    mw.emit("cancelled")
    mw.step("undo", say, "undone")


@durable
def sleep_then_ask():
    mw.sleep("pause", "1h")
    mw.emit("approve?")
    mw.emit(mw.receive("approval"))


@durable
def answer_once():
    mw.step("answer", say, "token")
    mw.emit("end")
