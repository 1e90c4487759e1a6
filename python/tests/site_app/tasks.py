import asyncio
import contextlib
import time
from pathlib import Path

from asgiref.sync import async_to_sync
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished, task_started

import mwqueue as mw


@receiver([task_started, task_finished])
def print_signal(sender, task_result, **kwargs):
    print(sender.__name__, task_result.status, len(task_result.errors))


@task
def pair(a, b=None):
    return a, b


@task
async def double(n):
    return 2 * n


@task
def fail(kind):
    raise {"value": ValueError, "exit": SystemExit}[kind]("no")


@task
def complex_result():
    return object()


@task(takes_context=True, backend="retrying")
def second_attempt(context):
    if context.attempt == 1:
        raise OSError("first attempt")
    return [context.task_result.id, context.attempt]


@task
def wait_for(path):
    while not Path(path).exists():
        time.sleep(0.01)


@task(backend="durable")
def durable():
    first = mw.step("attempt", lambda: mw.current_job().attempt)
    with contextlib.suppress(BaseException):
        mw.sleep("month", "30d")
    return first


@task(backend="durable")
async def async_durable():
    first = await mw.astep("attempt", lambda: mw.current_job().attempt)
    await mw.asleep("month", "30d")
    return first


@task(backend="durable")
async def countdown(n):
    await mw.aselect("pause", "skip", timeout=0.01)
    if n:
        await mw.acontinue_as_new(n - 1)
    return "zero"


@task(backend="retrying")
def enqueue_children(log):
    children = [pair.enqueue(1), pair.enqueue(1), pair.enqueue("x" * 2000), async_to_sync(double.aenqueue)(1)]
    with mw.without_reuse():
        children.append(pair.enqueue(1))
    with open(log, "a") as file:
        print(*(child.id for child in children), file=file)
    if mw.current_job().attempt == 1:
        raise mw.Snooze(0) if log.endswith("snooze") else OSError


@mw.task(durable=True, retries=1, backoff="1ms")
def enqueue_children_in_step(log):
    mw.step("enqueue", enqueue_children.func, log)


@task(backend="soft")
def scan():
    try:
        time.sleep(3600)
    except mw.SoftTimeout:
        return "partial"


@task(backend="soft")
async def ascan():
    try:
        await asyncio.sleep(3600)
    except mw.SoftTimeout:
        return "partial"
