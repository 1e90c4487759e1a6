"""An inline task makes its queries in the same thread as its caller, because Django has a connection per thread."""

import asyncio
import threading

import pytest
from asgiref.sync import async_to_sync, sync_to_async

import mwqueue as mw

pytestmark = pytest.mark.usefixtures("mw_inline")
query = sync_to_async(lambda: threading.get_ident())


@mw.task
def plain():
    return threading.get_ident()


@mw.task
async def orm():
    return await asyncio.create_task(query())


@mw.task
def bridged():
    return async_to_sync(query)()


@mw.task
def plain_parent():
    return orm.submit().result()


CHILDREN = {"plain": plain, "orm": orm, "bridged": bridged, "plain_parent": plain_parent}


async def call_children():
    await query()  # asgiref now associates the thread with this event loop.
    threads = []
    for child in CHILDREN.values():
        threads.append(await (await child.asubmit()))
        threads.append(await child.submit())
        threads.append(await (await sync_to_async(child.submit)()))
    return threads


@mw.task
async def parent():
    return await call_children()


@mw.task(durable=True)
async def durable_parent():
    return [await (await child.asubmit()) for child in CHILDREN.values()]


@mw.task
def own_loop():
    async def main():
        await (await plain.asubmit())
        await (await orm.asubmit())

    asyncio.run(main())


@mw.task
async def calls_own_loop():
    await (await own_loop.asubmit())
    await (await sync_to_async(own_loop.submit)())


@pytest.mark.parametrize("name", CHILDREN)
def test_task(name):
    assert CHILDREN[name].submit().result() == threading.get_ident()


@pytest.mark.parametrize("task", [parent, durable_parent], ids=["undeclared", "durable"])
def test_children(task):
    assert set(task.submit().result()) == {threading.get_ident()}


def test_async_view_or_test_case():
    assert set(async_to_sync(call_children)()) == {threading.get_ident()}


def test_async_test_without_a_sync_caller():
    async def main():
        return await query(), await (await orm.asubmit())

    own, tasks = asyncio.run(main())
    assert own == tasks


def test_a_thread_that_runs_its_own_loop_is_not_awaited():
    assert calls_own_loop.submit().result() is None


def test_background_work_can_query_after_the_attempt():
    is_wanted, started = asyncio.Event(), []

    async def later():
        await is_wanted.wait()
        return await query()

    @mw.task
    async def start():
        started.append(asyncio.create_task(later()))

    @mw.task
    async def finish():
        is_wanted.set()
        return await started[0]

    start.submit().result()
    assert finish.submit().result() != threading.get_ident()
