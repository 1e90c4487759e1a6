"""Tasks and a program that run with both mwqueue 1.1.0 and the working tree."""

import functools
import inspect
import json
import sys
from dataclasses import dataclass
from datetime import date

import mwqueue as mw
import mwqueue.testing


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
def show(value=None):
    return repr(value)


@mw.task
def payload(a):
    return mw.current_job().payload


@mw.task(handler="decorated")
@functools.wraps(lambda tenant=None: None)
def decorated(*args, **kwargs):
    return kwargs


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


def interface():
    """Return the public names. A function has its parameters, each with its kind and default."""
    found = {name: getattr(module, name) for module in (mw, mwqueue.testing) for name in module.__all__}
    for name, cls in list(found.items()):
        if isinstance(cls, type):
            members = [*dir(cls), *getattr(cls, "__annotations__", ())]
            found |= {f"{name}.{m}": getattr(cls, m, None) for m in members if m[0] != "_" or m == "__init__"}
    return {
        name: [[p.name, p.kind, None if p.default is p.empty else repr(p.default)] for p in parameters]
        for name, value in found.items()
        for parameters in [inspect.signature(value).parameters.values() if inspect.isfunction(value) else ()]
    }


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["interface"]:
            print(json.dumps(interface()))
        case ["submit", queue]:
            print(*(handle.id for handle, _ in submit(queue)))
        case ["check", queue]:
            assert all(handle.result() == expected for handle, expected in submit(queue))
        case ["read", task_id]:
            assert repeat.attach(task_id).result() == [ORDER]
