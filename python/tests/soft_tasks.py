"""The tasks of test_soft_timeouts.py. Without its soft timeout, each of them runs for an hour."""

import asyncio
import time

import mwqueue as mw

soft_task = mw.task(soft_timeout=0.2, timeout="1h")


def idle(pause):
    for _ in range(int(3600 / pause)):
        time.sleep(pause)


@soft_task
def scan(pause):
    try:
        idle(pause)
    except Exception as error:
        time.sleep(0.6)  # The exception is raised only once.
        return type(error).__name__


@soft_task(retries=1, backoff=0)
def careless(pause):
    idle(pause)


@soft_task
async def ascan():
    try:
        async with asyncio.TaskGroup() as group:
            branch = group.create_task(asyncio.sleep(3600))
    except mw.SoftTimeout:
        async with asyncio.timeout(3600):
            await asyncio.sleep(0.01)
        return branch.cancelled(), asyncio.current_task().cancelling()


@soft_task(retries=1, backoff=0)
async def acareless():
    await asyncio.gather(asyncio.sleep(3600), asyncio.sleep(3600))


@soft_task(soft_timeout="30m")
def punctual():
    return "full"


@mw.task
def unlimited(pause):
    try:
        idle(pause)
    except mw.SoftTimeout:
        return mw.current_job().env


@mw.task
def slow():
    time.sleep(0.6)
    return "slow"


@soft_task
def parent():
    try:
        slow.submit()
        idle(3600)
    except mw.SoftTimeout:
        return "partial"
