"""The function of main.go. With STEPS_ASYNC, it runs on the event loop."""

import asyncio
import os
import time
import uuid

import mwqueue as mw

STEP_LOG = os.open(os.environ["STEP_LOG"], os.O_WRONLY | os.O_APPEND)


def log(event: str, number: int, step: str, value: str) -> str:
    os.write(STEP_LOG, f"{event} {number} {step} {value} {os.environ['WORKER']}\n".encode())
    return value


def execute(number: int, step: str) -> str:
    value = log("ran", number, step, uuid.uuid4().hex)
    time.sleep(0.01)
    return value


async def aexecute(number: int, step: str) -> str:
    value = log("ran", number, step, uuid.uuid4().hex)
    await asyncio.sleep(0.01)
    return value


def run(number: int) -> list[str]:
    if number < 0:
        mw.sleep("refused", "1h")
    return [log("got", number, step, mw.step(step, execute, number, step)) for step in "abcde"]


async def arun(number: int) -> list[str]:
    if number < 0:
        await mw.asleep("refused", "1h")
    return [log("got", number, step, await mw.astep(step, aexecute, number, step)) for step in "abcde"]


steps = mw.task(handler="steps", durable=True)(arun if "STEPS_ASYNC" in os.environ else run)
