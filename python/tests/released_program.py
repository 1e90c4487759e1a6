"""Tasks that were written for mwqueue 1.1.0, without MW_PYTHON_CALLS. Do not adapt them: recordings hold their calls.

internal/testing/upgrade/python_data_recording_test.go records them.
"""

import os
import threading
import time
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

import mwqueue as mw


@dataclass
class Order:
    day: date
    items: dict[int, bytes]


@dataclass
class Unannotated:
    count: int


ORDER = Order(date(2026, 1, 2), {1: b"a"})
CHILDREN = Path(__file__).with_name("children")  # exists only during a recording


@mw.task
def repeat(order: Order, count: int = 1, *rest: date, **named: date) -> list[Order]:
    assert order == ORDER and {*rest, *named.values()} <= {date.min}
    return [order] * count


@mw.task
def payload(a):
    return mw.current_job().payload


@mw.task
def first(orders: list[list[Order]]) -> Order:
    return orders[0][0]


@mw.task
def describe(day: date, anything) -> str:
    return repr((day, anything))


@mw.task
def make_unannotated():
    return Unannotated(1)


def submit(queue: str) -> list[tuple[mw.Handle, Any]]:
    """Submit with idempotency keys, and return the handles with their expected results."""
    task, flow = repeat.options(queue=queue), mw.Workflow(key=queue + "-flow")
    fanned = flow.map(task, flow.add(task, ORDER, 2).output)
    last = flow.add(first.options(queue=queue), fanned.output)
    return [
        (task.options(key=queue + "-one").submit(ORDER, 2, date.min, day=date.min), [ORDER] * 2),
        (task.options(key=queue + "-map").map([ORDER], count=1), [[ORDER]]),
        (payload.options(key=queue + "-payload", queue=queue).submit(1), {"a": 1}),
        (flow.submit()[last], ORDER),
    ]


@mw.task(retries=1, backoff="1ms")
def parent() -> list[str]:
    """Return the IDs of all kinds of children. During a recording, write them to a file, and never finish."""
    flow, task = mw.Workflow(), repeat.options(queue="unserved")
    flow.add(first, flow.map(task, flow.add(task, ORDER).output).output)
    calls = [each.submit(ORDER) for each in (task, task, task.options(at_most_once=True), task.options(key="child"))]
    ids = [handle.id for handle in (*calls, task.map([ORDER]), flow.submit())]
    if "STEP_LOG" not in os.environ:
        CHILDREN.write_text(" ".join(ids))
        threading.Event().wait()
    return ids


def record() -> None:
    """Print three lines of IDs: the parent with its children, the calls with keys, and the converted calls.

    The recording's worker serves only the default queue.
    """
    waiting = parent.submit()
    finished, queued = submit("default"), submit("queued")
    assert all(handle.result() == expected for handle, expected in finished)
    converted = [describe.options(queue="queued").submit("2026-01-02", Unannotated(1)), make_unannotated.submit()]
    assert converted[1].result() == {"count": 1}
    while not (children := CHILDREN.exists() and CHILDREN.read_text()):
        assert not waiting.done()
        time.sleep(0.01)
    print(waiting.id, children)
    print(*(handle.id for handle, _ in finished + queued))
    print(*(handle.id for handle in converted))


if __name__ == "__main__":
    record()
