import asyncio
from types import SimpleNamespace

import pytest
import tasks
from support import PATIENCE

import mwqueue as mw
from mwqueue._worker.lease import Lease


def test_master_ends_a_job_that_the_worker_cannot_stop(mw_client, mw_worker, queue, tmp_path):
    worker = mw_worker("tasks", "-q", queue, "-c1", "--grace=3600")
    request = {"handler": "tasks.block", "run": {"directory": str(tmp_path), "how": "native"}, "queue": queue}
    submitted = mw_client.request("POST", "/v1/tasks", {**request, "timeout": "0.5s", "grace": "1ms"})
    assert isinstance(mw_client.attach(submitted["id"]).exception(PATIENCE), mw.TaskTimedOut)
    worker.process.kill()


def test_elements_with_a_timeout(cluster):
    assert list(tasks.add.options(timeout=PATIENCE).map(range(50))) == list(range(1, 51))


@pytest.mark.parametrize(("stopping", "wait"), [(set(), 20), ({"job"}, 1)])
def test_a_fetch_that_lists_a_stopping_job_ends_soon(stopping, wait):
    async def call(method, path, body, *args, **kwargs):
        assert body()["wait"] == wait
        raise EOFError

    lease = Lease(SimpleNamespace(masters=["m"]), SimpleNamespace(lent_slots=0), 1, {"instance": "w", "ttl": 40}, 0)
    lease._held, lease._stopping = {"job": {}}, stopping
    with pytest.raises(EOFError):
        asyncio.run(lease._fetches(SimpleNamespace(call=call)))
