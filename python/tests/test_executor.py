import asyncio
import concurrent.futures
import threading

import pytest
import tasks
from support import PATIENCE, eventually, is_dead, started

import mwqueue as mw


def test_submit_and_map(anywhere):
    offset = 10
    with mw.Executor(cpus=2) as pool:
        assert pool.submit(lambda a, *, b: {a + b + offset}, 1, b=2).result() == {13}
        squares = pool.map(lambda x: x * x, range(1000), chunksize=100)
        assert len(squares) == 1000
        assert list(squares) == [x * x for x in range(1000)]
        assert list(pool.map(pow, [2, 3], [3, 2, 1])) == [8, 9]
        futures = [pool.submit(abs, -n) for n in range(20)]
    assert [future.result(0) for future in futures] == list(range(20))
    with pytest.raises(RuntimeError, match="after shutdown"):
        pool.submit(abs, 1)


def test_exceptions_keep_their_type(anywhere):
    def raise_unpicklable():
        raise ValueError(threading.Lock())

    with mw.Executor() as pool:
        results = pool.map(lambda x: 1 / x, [1, 2, 0, 4], chunksize=4)
        assert (next(results), next(results)) == (1, 0.5)
        with pytest.raises(ZeroDivisionError) as caught:
            next(results)
        assert "<lambda>" in str(caught.value.__cause__)
        assert pool.submit(raise_unpicklable).exception().remote_type == "ValueError"
        assert "cannot encode the result" in str(pool.submit(lambda: threading.Lock()).exception())


def test_cancel_stops_a_running_call(cluster, tmp_path):
    with mw.Executor() as pool:
        future = pool.submit(tasks.block, tmp_path)
        pid = started(tmp_path)
        assert future.cancel() and future.cancelled()
        assert concurrent.futures.wait([future], 0).done == {future}
    eventually(lambda: is_dead(pid))


def test_map_timeout_cancels_the_tasks(cluster, queue):
    with mw.Executor(queue=queue) as pool, pytest.raises(TimeoutError):
        list(pool.map(abs, range(3), timeout=0.1))
    assert {task["state"] for task in cluster.request("GET", f"/v1/tasks?queue={queue}")["tasks"]} <= {"cancelled"}


def test_rejected_submit_fails_the_future(cluster):
    with mw.Executor(priority=1000) as pool:
        assert isinstance(pool.submit(abs, 1).exception(), mw.APIError)


def test_callbacks_can_submit_and_asyncio_can_use_the_pool(cluster):
    async def main():
        return await asyncio.get_running_loop().run_in_executor(pool, abs, -3)

    with mw.Executor() as pool:
        chained = concurrent.futures.Future()
        pool.submit(abs, -1).add_done_callback(lambda f: chained.set_result(tasks.add.submit(f.result()).result()))
        assert (chained.result(PATIENCE), asyncio.run(main())) == (2, 3)


def test_attached_handles_do_not_unpickle(cluster, queue):
    with mw.Executor(name=queue) as pool:
        pool.submit(set)
    (task,) = cluster.request("GET", f"/v1/tasks?name={queue}")["tasks"]
    assert isinstance(cluster.attach(task["id"]).result(), str)
