"""The function of TestLongFrozenWorkers. frozen_workers_linux_test.go describes it."""

import os
import time

import mwqueue as mw


def record(n: int, event: str, step: str) -> None:
    line = f"{os.environ['FROZEN_WORKER']} {n} {mw.current_job().fence} {event} {step}"
    with open(os.environ["FROZEN_TRACE"], "a") as trace:
        trace.write(f"{line:63}\n")


def speak(n: int, step: str) -> str:
    record(n, "run", step)
    fence = str(mw.current_job().fence)
    mw.emit(step)
    time.sleep(0.005)
    mw.emit(fence)
    return step + fence


@mw.task(handler="frozen", durable=True)
def frozen(n: int) -> dict[str, str]:
    said = {"": ""}
    for step in "abc":
        text = step if n % 2 == 0 else str(mw.current_job().fence)
        mw.emit(text)
        said[""] += text
        time.sleep(0.03)
        record(n, "call", step)
        said[step] = mw.step(step, speak, n, step)
        record(n, "stored", step)
    return said
