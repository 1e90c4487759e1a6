"""Listing the tasks of a function."""

import asyncio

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
