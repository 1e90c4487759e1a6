"""A worker keeps running if its master does not know a field of a report."""

import asyncio
from types import SimpleNamespace

import pytest

import mwqueue as mw
from mwqueue._worker.lease import Lease, LeaseExpired


def test_warnings_reach_a_master_without_warning_codes():
    accepted = []

    async def call(method, path, body, *args, **kwargs):
        reports = body()["reports"]
        if any("warnings" in report for report in reports):
            raise mw.APIError('reports: unknown field "warnings"', "invalid", 400)
        accepted.extend(reports)
        if path.endswith("/fetch"):
            await asyncio.Event().wait()
        raise LeaseExpired

    async def serve():
        pool = SimpleNamespace(lent_slots=0, has_backlog=True)
        lease = Lease(SimpleNamespace(masters=["m"]), pool, 1, {"instance": "w", "ttl": 40}, 0)
        lease._held["job"] = {}
        warnings = [{"code": "lost_class", "message": "first"}, {"code": "own_task", "message": "second"}]
        lease.report({"id": "job", "outcome": "done", "warnings": warnings})
        caller = SimpleNamespace(call=call)
        await asyncio.wait_for(asyncio.gather(lease._fetches(caller), lease._send_reports(caller)), 60)

    with pytest.raises(LeaseExpired):
        asyncio.run(serve())
    assert accepted == [{"id": "job", "outcome": "done", "warning": "first; second"}]
