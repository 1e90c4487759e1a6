"""An inline task uses its caller's database connection, although Django has a connection per thread."""

import asyncio
import sys
import threading
import types

import asgiref.sync
import django.db
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from support import PATIENCE

import mwqueue as mw

pytestmark = pytest.mark.usefixtures("mw_inline")


@pytest.fixture(autouse=True)
def databases(monkeypatch):
    handler = django.db.ConnectionHandler({"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    monkeypatch.setattr(django.db, "connections", handler)
    connection_id()  # as a test's transaction does


def connection_id():
    connection = django.db.connections["default"]
    connection.validate_thread_sharing()
    return id(connection)


query = sync_to_async(connection_id)


@mw.task
def plain():
    return connection_id()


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
    ids = []
    for child in CHILDREN.values():
        ids.append(await (await child.asubmit()))
        ids.append(await child.submit())
        ids.append(await (await sync_to_async(child.submit)()))
    return ids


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
    assert CHILDREN[name].submit().result() == connection_id()


@pytest.mark.parametrize("task", [parent, durable_parent], ids=["undeclared", "durable"])
def test_children(task):
    assert set(task.submit().result()) == {connection_id()}


def test_async_view_or_test_case():
    assert set(async_to_sync(call_children)()) == {connection_id()}


@mw.task
def queries_under_own_loop():
    return [connection_id(), asyncio.run(query())]


def test_a_plain_task_of_an_async_caller_can_query_under_asyncio_run():
    async def main():
        return [*await (await queries_under_own_loop.asubmit()), await query()]

    assert set(async_to_sync(main)()) == {connection_id()}


def test_a_task_runs_although_the_callers_database_thread_waits_for_it(monkeypatch, caplog):
    monkeypatch.setattr("mwqueue._inline.database_thread._PATIENCE", 0)
    is_busy, has_run = threading.Event(), threading.Event()

    @mw.task
    def release():
        has_run.set()

    async def main():
        busy = asyncio.create_task(sync_to_async(lambda: (is_busy.set(), has_run.wait(PATIENCE)))())
        assert await asyncio.to_thread(is_busy.wait, PATIENCE)
        await release.asubmit()
        return await busy

    assert async_to_sync(main)() == (None, True)
    assert "outside the test's transaction" in caplog.text


def test_a_caller_can_outlive_its_async_to_sync():
    is_wanted, started = asyncio.Event(), []

    async def later():
        await is_wanted.wait()
        return [await (await child.asubmit()) for child in (plain, orm)]

    async def start():
        started.append(asyncio.create_task(later()))

    async def main():
        await sync_to_async(lambda: async_to_sync(start)())()
        is_wanted.set()
        return await started[0]

    assert len(asyncio.run(main())) == 2


@pytest.mark.parametrize(
    "missing", ["context_to_thread_executor", "single_thread_executor", "thread_sensitive_context", "threadlocal"]
)
def test_an_asgiref_with_other_internals_chooses_the_thread_itself(monkeypatch, missing):
    other = types.SimpleNamespace(**vars(asgiref.sync))
    other.SyncToAsync = types.SimpleNamespace(**vars(asgiref.sync.SyncToAsync))
    delattr(other.SyncToAsync, missing)
    monkeypatch.setitem(sys.modules, "asgiref.sync", other)

    async def main():
        return [await (await child.asubmit()) for child in (plain, orm)]

    assert connection_id() not in [orm.submit().result(), *async_to_sync(main)()]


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
    assert finish.submit().result() != connection_id()
