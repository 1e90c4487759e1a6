"""Listing the tasks of a function."""

import asyncio
import copy
from datetime import UTC, datetime, timedelta

import pytest
import tasks
from support import PATIENCE, run

import mwqueue as mw
from mwqueue.testing import find_mw


@pytest.fixture
def alice(mw_dev, shared_worker, queue):
    """The client of a new owner with the role user."""
    token = run(find_mw(), "token", "create", queue, env=mw_dev.env)
    with mw.Client(mw_dev.url, token.strip()) as client:
        yield client


def ids(handles):
    return [handle.id for handle in handles]


def test_a_user_lists_own_tasks_and_arrays(alice, cluster):
    add = tasks.add.using(alice)
    foreign = tasks.add.submit(0)
    single, array = add.submit(1), add.options(name="other").map([2, 3])
    held = add.options(hold=True).submit(4)
    tasks.add_async.using(alice).options(name=add.handler).submit(5)
    assert (single.result(PATIENCE), array.result(PATIENCE)) == (2, [3, 4])

    assert ids(add.tasks()) == ids([held, array, single])
    assert [handle.result(PATIENCE) for handle in add.tasks("failed", "done")] == [[3, 4], 2]
    assert ids(asyncio.run(add.atasks("held"))) == [held.id]
    assert {foreign.id, held.id} <= set(ids(tasks.add.tasks()))
    with pytest.raises(mw.APIError, match='unknown state "completed"'):
        add.tasks("completed")


@pytest.fixture(params=["cluster", "inline"])
def add(request):
    """The task `add` in a queue without other tasks of its owner."""
    if request.param == "cluster":
        return tasks.add.using(request.getfixturevalue("alice"))
    request.getfixturevalue("mw_inline")
    return tasks.add


def test_a_listing_filters_by_label_and_time(add):
    first = add.options(labels={"tenant": "a,b=c", "tier": "1"}).submit(1)
    first.result(PATIENCE)
    second = add.options(labels={"tenant": "other"}).map([2])
    second.result(PATIENCE)
    status = second.status()

    assert status.labels == {"tenant": "other"}
    assert ids(add.tasks(labels={"tenant": "a,b=c"})) == [first.id]
    assert add.tasks(labels={"tenant": "other", "tier": "1"}) == []
    assert [handle.result(PATIENCE) for handle in add.tasks("done", since=status.ended)] == [[3]]
    assert ids(add.tasks(until=status.ended)) == [first.id]
    assert ids(asyncio.run(add.atasks(since="1h", labels={"tier": "1"}))) == [first.id]
    assert not add.tasks(until=timedelta(hours=1))
    assert not add.tasks("failed")
    assert not add.tasks(parent=first.id)
    with pytest.raises(mw.APIError, match='unknown state "completed"'):
        add.tasks("completed")


@pytest.mark.parametrize(
    "filters",
    [
        {"since": ""},
        {"since": 1_799_000_000},
        {"until": datetime(2027, 1, 5)},
        {"since": timedelta(hours=-1)},
        {"since": datetime(2127, 1, 5, tzinfo=UTC), "until": "1h"},
        {"labels": {"tenant": None}},
        {"labels": {"a=b": "c"}},
        {"labels": ["tenant"]},
    ],
)
def test_an_invalid_filter_fails_at_the_call(mw_inline, filters):
    with pytest.raises((TypeError, ValueError)):
        tasks.add.tasks(**filters)


@pytest.fixture
def held(alice, cluster):
    """The task `add`, and the IDs of more held tasks than one page has, newest first."""
    add = tasks.add.using(alice).options(hold=True)
    return add, ids(mw.submit_all([add.prepare(n) for n in range(60)], client=alice))[::-1]


@pytest.fixture
def requests(alice, monkeypatch):
    """The requests for pages. If the list contains an exception, the next request removes and raises it."""
    seen, call = [], alice._backend.http.call

    def record(method, path, *args, **kwargs):
        if path.startswith("/tasks?"):
            if seen and isinstance(seen[-1], Exception):
                raise seen.pop()
            seen.append(path)
        return call(method, path, *args, **kwargs)

    monkeypatch.setattr(alice._backend.http, "call", record)
    return seen


def test_a_listing_is_a_list_that_reads_pages_on_demand(held, requests):
    add, newest_first = held
    listing = add.tasks(since="1h")
    assert listing
    assert (listing[0].id, ids(listing[:20]), len(requests)) == (newest_first[0], newest_first[:20], 1)

    requests.append(mw.Unavailable("an outage"))
    with pytest.raises(mw.Unavailable):
        len(listing)
    assert ids(listing) == ids(listing) == ids(reversed(listing))[::-1] == newest_first
    first, second = (path.split("&limit=")[0] for path in requests)
    assert first == second, "the period has moved"

    assert (len(add.tasks()), add.tasks()[-1].id) == (60, newest_first[-1])
    assert ids(add.tasks()[55:5:-1]) == newest_first[55:5:-1]
    assert ids(add.tasks() + add.tasks("done") + listing[:1]) == newest_first + newest_first[:1]
    assert ids(copy.copy(add.tasks())) == newest_first
    assert add.tasks().pop().id == newest_first[-1]
    with pytest.raises(IndexError):
        listing[60]


def test_a_loop_cancels_each_task_once(held):
    add, newest_first = held

    async def cancel_all():
        return [handle.id async for handle in await add.atasks("held") if add.submit(0) and await handle.acancel()]

    assert asyncio.run(cancel_all()) == newest_first
