"""The tasks of test_application.py and test_daily_loop.py."""

import asyncio
import logging
import os
import sys
import time
from pathlib import Path

import mwqueue as mw

log = logging.getLogger("shop")


@mw.task(retries=1, backoff="1ms")
def export(failures=0):
    attempt = mw.current_job().attempt
    print("page", attempt)
    print("slow disk", file=sys.stderr)
    log.warning("low on paper")
    mw.progress(0.5, "half")
    if attempt <= failures:
        raise OSError(f"attempt {attempt}")
    return attempt


@mw.task
async def aexport():
    print("async page")


@mw.task
def look_at_self():
    handle = look_at_self.attach(mw.current_job().task_id)
    mw.progress(0.25, "started")
    while not (progress := handle.progress()):  # A worker sends it with its next heartbeat.
        time.sleep(0.01)
    status = handle.status()
    return status.state, status.finished, status.attempts, progress.fraction, progress.text


@mw.task(durable=True)
def approve():
    return mw.receive("approval")


@mw.task(retries=2, backoff="1ms")
def endings(path, plan):
    """Record `is_last_attempt`, and end as the plan says for this attempt."""
    job = mw.current_job()
    with open(path, "a") as file:
        print(job.is_last_attempt, file=file)
    raise mw.Snooze(0) if plan[job.attempt - 1] == "s" else OSError


@mw.task(durable=True, retries=1, backoff="1ms")
def progresses():
    if mw.current_job().attempt == 1:
        raise OSError
    before = mw.current_job().is_last_attempt
    mw.step("work", lambda: None)
    return before, mw.current_job().is_last_attempt


@mw.task
def retry_after(delay):
    raise mw.Retry("busy", after=delay)


@mw.task
def refresh(n=0):
    return n


def _submit_children(path):
    flow = mw.Workflow()
    flow.add(refresh)
    with open(path, "a") as file:
        print(refresh.submit().id, refresh.map([1]).id, flow.submit().id, file=file)


@mw.task(retries=2, backoff="1ms", reuse_children=False)
def book(path):
    _submit_children(path)
    if (attempt := mw.current_job().attempt) < 3:
        raise OSError if attempt == 1 else mw.Snooze(0)


@mw.task(retries=1, backoff="1ms", reuse_children=False)
async def abook(path):
    with open(path, "a") as file:
        print((await refresh.asubmit()).id, file=file)
    if mw.current_job().attempt == 1:
        raise OSError


@mw.task(durable=True, reuse_children=False)
def book_and_sleep(path):
    _submit_children(path)
    mw.sleep("pause", "1h")


@mw.task
def book_by_default(path):
    _submit_children(path)
    if mw.current_job().attempt == 1:
        raise mw.Snooze(0)


@mw.task
def stoppable(path, blocks=True):
    try:
        Path(path + ".started").touch()
        while True:
            time.sleep(1000 if blocks else 0.01)
    except mw.Stopped as stop:
        Path(path).write_text(stop.reason)
        raise


@mw.task
def report_pin(path):
    Path(path).touch()
    while Path(path).exists():
        time.sleep(0.01)
    Path(path).write_text(mw.Client()._backend.http.login.pin)


@mw.task
async def astoppable(path):
    try:
        Path(path + ".started").touch()
        await asyncio.sleep(1000)
    except asyncio.CancelledError as stop:
        Path(path).write_text(stop.args[0])
        raise


@mw.task(retries=1, backoff="1ms")
def crash():
    os._exit(3)


@mw.task(retries=3)
def refuse():
    log.warning("refusing", extra={"mw_task_id": "own"})
    raise mw.Permanent("no")
