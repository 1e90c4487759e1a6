"""Tasks and a program that run with both mwqueue 1.1.0 and the working tree."""

import sys
import threading
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import mwqueue as mw


@dataclass
class Order:
    day: date
    items: dict[int, bytes]


ORDER = Order(date(2026, 1, 2), {1: b"a"})


@mw.task
def repeat(order: Order, count: int = 1, *rest: date, **named: date) -> list[Order]:
    assert order == ORDER and {*rest, *named.values()} <= {date.min}
    return [order] * count


@mw.task
def payload(a):
    return mw.current_job().payload


def submit(queue):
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


@mw.task
def first(orders: list[list[Order]]) -> Order:
    return orders[0][0]


@mw.task(retries=1, backoff="1ms")
def parent(directory):
    """Return the IDs of all kinds of children. The first attempt writes them to a file, and never finishes."""
    job, flow = mw.current_job(), mw.Workflow()
    task = repeat.options(queue=job.queue + "-unserved")
    flow.add(first, flow.map(task, flow.add(task, ORDER).output).output)
    calls = [each.submit(ORDER) for each in (task, task, task.options(at_most_once=True), task.options(key=job.queue))]
    ids = [handle.id for handle in (*calls, task.map([ORDER]), flow.submit())]
    if job.attempt == 1:
        Path(directory, "new").write_text(" ".join(ids))
        Path(directory, "new").rename(Path(directory, "ids"))
        threading.Event().wait()
    return ids


if __name__ == "__main__":
    print(*(handle.id for handle, _ in submit(sys.argv[1])))
