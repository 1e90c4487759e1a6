"""A worker reports its warnings to masters of every release."""

import asyncio
from types import SimpleNamespace

from mwqueue import APIError
from mwqueue._base.http import Document
from mwqueue._worker.lease import Lease


def test_an_older_master_receives_the_messages_as_one_string() -> None:
    accepted: list[Document] = []
    released: list[str] = []

    async def call(method, path, body, timeout, **options) -> None:
        reports = body()["reports"]
        if any("warnings" in report for report in reports):
            raise APIError('reports: unknown field "warnings"', "invalid", 400)
        accepted.extend(reports)

    lease = SimpleNamespace(_path="", _release=released.append, _defer=lambda *args: None)
    lease._deliver = lambda caller, batch: Lease._deliver(lease, caller, batch)
    warnings = [{"code": "a", "message": "first"}, {"code": "b", "message": "second"}]
    batch = [{"id": "1", "result": "x", "warnings": warnings}, {"id": "2"}]
    asyncio.run(lease._deliver(SimpleNamespace(call=call), batch))
    assert accepted == [{"id": "1", "result": "x", "warning": "first; second"}, {"id": "2"}]
    assert released == ["1", "2"]
