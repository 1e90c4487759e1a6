"""What a worker does when it thaws after its lease. TestLongFrozenWorkers freezes real workers."""

import asyncio
import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

import mwqueue as mw
from mwqueue._context.journal import Journal, new_future
from mwqueue._context.parent import Parent
from mwqueue._worker.lease import Lease, LeaseExpired


def journal_with(lease_ends, *replies):
    remaining = list(replies)

    def exchange(route, body):
        assert route == "lease"
        (reply := new_future()).set_result(remaining.pop(0))
        return reply

    return Journal({"lease_ends": lease_ends}, exchange)


def test_a_job_asks_its_supervisor_only_when_the_known_lease_is_over():
    journal_with(time.monotonic() + 3600).check_lease()
    renewed = journal_with(0, {"seconds": 3600})
    renewed.check_lease()
    renewed.check_lease()
    assert renewed.report is None


def test_a_reply_that_was_frozen_on_its_way_does_not_count():
    journal = journal_with(0, {"seconds": 0}, {"stale": True})
    with pytest.raises(mw.Stopped):
        journal.check_lease()
    assert journal.report == {"outcome": "interrupted"}


def test_a_plain_task_submits_no_child():
    parent = Parent({"attempt": 1, "task": "task-0000000001", "depth": 0}, Mock())
    parent.journal = journal_with(0, {"stale": True})
    with pytest.raises(mw.Stopped):
        parent.adopt({"handler": "child"})


def test_the_supervisor_sends_nothing_before_its_timer_fires():
    async def run():
        transport, pool = (
            Mock(masters=["m"]),
            SimpleNamespace(lent_slots=0, progress={}, overdue=list, live_output=list),
        )
        lease = Lease(transport, pool, 1, {"instance": "w", "ttl": 5}, time.monotonic() - 6)
        lease._watch_expiry = asyncio.Event().wait
        with pytest.raises(LeaseExpired):
            await lease.run()
        await lease._post_items(b"{}")
        transport.open.assert_not_called()

    asyncio.run(run())
