#!/usr/bin/env python3
"""Run mw tasks as Python functions, using only kazoo.

    python3 worker.py

Use this approach for functions that should stay loaded. "mw worker --handler" is simpler, but starts your program
once per task. MW_SERVERS selects the cluster. The znode reference in the manual describes every znode and field used here.

This worker runs one task at a time, and records only results and tracebacks. A cancelled function runs to completion,
and its outcome is discarded. Tasks with dependencies, an expiry, hooks or at-most-once execution go to other workers.
"""

import json
import os
import queue
import signal
import socket
import traceback
from datetime import datetime, timezone

from kazoo.exceptions import NoNodeError

from submit import connect


def area(args):
    return {"area": args["width"] * args["height"]}


HANDLERS = {"area": area}

# The capabilities that this worker advertises. Only "retry" needs code in the worker.
KNOWS = ["retry", "queue", "needs", "held", "held_with", "at"]


class TimedOut(BaseException):
    """Interrupts a handler, even if the handler catches Exception."""


def work(zk, events, stopping):
    """Run tasks under one registration, until the registration is deleted or the worker is stopped."""
    name = socket.gethostname()
    instance = f"{name}-{os.urandom(4).hex()}"
    registration = {"name": name, "slots": 1, "handlers": list(HANDLERS), "commands": False, "knows": KNOWS}
    worker, assigned_dir = f"/workers/{instance}", f"/assign/{instance}"
    transact(zk, ("create", worker, json.dumps(registration).encode(), None, True), ("create", assigned_dir))
    while zk.retry(zk.exists, worker, events.put):  # deleted if the session expires or a master declares this worker dead
        tasks = sorted(zk.retry(zk.get_children, assigned_dir, events.put))
        if stopping:
            for task in tasks:  # hand back the tasks that have not started
                transact(zk, ("delete", f"{assigned_dir}/{task}"))
            transact(zk, ("delete", worker), ("delete", assigned_dir))  # fails if a new task was assigned
        elif tasks:
            run(zk, instance, tasks[0])
        else:
            events.get()


def run(zk, instance, task):
    """Run one attempt of a task and record its outcome."""
    assignment = f"/assign/{instance}/{task}"
    try:
        assigned = json.loads(zk.retry(zk.get, assignment)[0] or "{}")
        spec = assigned.get("spec") or json.loads(zk.retry(zk.get, f"/tasks/{task}")[0])
        attempts = [int(name[8:]) for name in zk.retry(zk.get_children, f"/tasks/{task}") if name.startswith("attempt-")]
        charged = 0
        if attempts:
            charged = json.loads(zk.retry(zk.get, f"/tasks/{task}/attempt-{max(attempts)}")[0]).get("charged", 0)
    except NoNodeError:  # it was cancelled
        return
    number = assigned.get("attempt") or max(attempts, default=0) + 1
    record = {"worker": instance, "started": now(), **call(spec), "ended": now(), "charged": charged}
    status = record["outcome"]
    if status != "done":
        record["charged"] += 1
        if should_retry(spec, record):
            backoff = {"first": 1, "most": 600, **spec.get("backoff", {})}
            record["again"] = min(backoff["first"] * 2 ** (number - 1), backoff["most"])
            status = None
    print(task, "attempt", number, record["outcome"], flush=True)
    writes = [("delete", assignment), ("create", f"/tasks/{task}/attempt-{number}", json.dumps(record).encode())]
    if status:
        writes.append(("create", f"/tasks/{task}/status", status.encode()))
    transact(zk, *writes)  # fails if the task was cancelled meanwhile, or reassigned


def call(spec):
    """Call the handler, and return the outcome fields of the attempt record."""
    def time_out(*_):
        raise TimedOut("the timeout has passed")

    signal.signal(signal.SIGALRM, time_out)
    try:
        signal.setitimer(signal.ITIMER_REAL, spec.get("timeout", 0))
        try:
            result = json.dumps(HANDLERS[spec["handler"]](spec.get("payload")))
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
        if len(result) > 64 << 10:
            raise ValueError("the result has more than 64 KiB")
        return {"outcome": "done", "result": result}
    except (Exception, TimedOut) as error:
        trace = traceback.format_exc()[-8000:]
        outcome, code = ("timed_out", 124) if isinstance(error, TimedOut) else ("failed", 1)
        return {"outcome": outcome, "exit": code, "error": repr(error), "stderr": trace, "stderr_bytes": len(trace.encode())}


def should_retry(spec, record):
    """Return whether the retry policy allows another attempt."""
    def among(codes):
        ranges = [str(code).partition("-") for code in codes]
        return any(int(first) <= record["exit"] <= int(last or first) for first, _, last in ranges)

    return (record["charged"] <= spec.get("retries", 0) and not among(spec.get("fail_on", []))
            and (among(spec.get("retry_on", [])) or not spec.get("retry_on")))


def transact(zk, *writes):
    """Apply the writes atomically."""
    def commit():
        transaction = zk.transaction()
        for kind, *args in writes:
            getattr(transaction, kind)(*args)
        transaction.commit()

    zk.retry(commit)  # if only the reply was lost, the repeated transaction fails without effect


def now():
    return datetime.now(timezone.utc).isoformat()


if __name__ == "__main__":
    events, stopping = queue.SimpleQueue(), []
    for number in signal.SIGINT, signal.SIGTERM:  # graceful shutdown: finish the running task
        signal.signal(number, lambda *_: (stopping.append(True), events.put(None)))
    zk = connect()
    while not stopping:
        try:
            work(zk, events, stopping)
        except NoNodeError:  # the registration was deleted
            continue
    zk.stop()
