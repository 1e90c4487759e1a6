"""Tasks that submit tasks: slot lending and child reuse."""

import asyncio
from unittest.mock import Mock

import pytest
import tasks
from support import PATIENCE

import mwqueue as mw
from mwqueue._worker.pool import Pool


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_waiting_parent_lends_its_only_slot(mw_worker, queue, pool):
    mw_worker("tasks", "-q", queue, "-c1", f"--pool={pool}", "--allow-pickle")
    for how in "result", "nested", "map", "gather", "executor":
        assert tasks.wait_for_child.options(queue=queue).submit(how).result(PATIENCE) == 2, how
    for how in "result", "map":
        assert tasks.await_child.options(queue=queue).submit(how).result(PATIENCE) == 2, how


def test_more_parents_than_a_worker_can_lend_to(mw_worker, queue):
    mw_worker("tasks", "-q", queue, "-c1", "--pool=thread")
    parent = tasks.wait_for_child.options(queue=queue)
    assert mw.gather(mw.submit_all([parent.prepare("result")] * 20), PATIENCE) == [2] * 20


@pytest.mark.parametrize("kind", ["process", "thread"])
def test_prefetched_parents_do_not_start_in_a_lent_slot(kind):
    async def run():
        listener, has_lent = Mock(), asyncio.Event()
        listener.on_status_change = has_lent.set
        processes = []

        def start_process(on_message, on_exit):
            processes.append(process := Mock())
            process.emit = lambda message: on_message(process, message)
            asyncio.get_running_loop().call_soon(process.emit, {"ready": ["parent"]})
            return process

        pool = Pool(Mock(pool=kind, concurrency=1), listener, start_process)
        await pool.start()
        pool.add([{"id": job_id, "handler": "parent"} for job_id in "abc"])
        processes[0].emit({"wait": {"id": "a", "waiting": True}})
        await asyncio.wait_for(has_lent.wait(), PATIENCE)
        assert [call.args[0] for call in listener.on_report.call_args_list] == [
            {"id": job_id, "outcome": "returned"} for job_id in "bc"
        ]
        pool.add([{"id": "child", "handler": "parent"}])
        assert [call.args[0]["id"] for each in processes for call in each.send.call_args_list] == ["a", "child"]

    asyncio.run(run())


def test_parent_keeps_its_children_until_it_fails(cluster, tmp_path):
    tasks.submit_children.submit(tmp_path / "log").result(PATIENCE)
    attempts = [line.split() for line in (tmp_path / "log").read_text().splitlines()]
    assert len(set(attempts[0])) == 7
    for before, after in attempts[:2], attempts[2:]:
        # A snooze replaces only the last child: it has failed, and is not at-most-once.
        assert before[:-1] == after[:-1] and before[-1] != after[-1]
        assert cluster.attach(before[0]).cancel()
    assert set(attempts[1]).isdisjoint(attempts[2])


def test_without_reuse_submits_in_every_attempt(cluster, tmp_path):
    tasks.submit_fresh_child.submit(str(tmp_path / "log")).result(PATIENCE)
    attempts = [line.split() for line in (tmp_path / "log").read_text().splitlines()]
    assert [len(set(ids)) for ids in zip(*attempts, strict=True)] == [2, 1]


def numbered_children(log):
    ids = log.read_text().split()
    return [sorted(set(ids)).index(each) for each in ids]


@pytest.mark.parametrize("mode", ["cluster", "mw_inline"])
@pytest.mark.parametrize("parent", ["task", "element", "step"])
def test_only_a_failure_leads_to_new_children(request, tmp_path, mode, parent):
    request.getfixturevalue(mode)
    log = tmp_path / "log"
    if parent == "element":
        tasks.submit_and_end.map([str(log)], endings="fsfs").result(PATIENCE)
    else:
        (tasks.submit_in_step if parent == "step" else tasks.submit_and_end).submit(str(log), "fsfs").result(PATIENCE)
    assert numbered_children(log) == [0, 1, 1, 2, 2]


def test_crash_of_the_process_keeps_the_children(mw_worker, queue, tmp_path):
    mw_worker("tasks", "-q", queue, "-c1")
    handle = tasks.submit_and_end.options(queue=queue).submit(str(log := tmp_path / "log"), "fc")
    handle.result(PATIENCE)
    assert numbered_children(log) == [0, 1, 1]
    assert "warning" not in handle.status().details["last"]


def test_unique_task_that_submits_its_own_key(cluster, queue):
    with pytest.raises(mw.TaskFailed, match="successor=True"):
        tasks.submit_same_run.options(unique=queue + "1").submit(queue + "1").result(PATIENCE)
    handle = tasks.submit_next_run.options(unique=queue).submit(queue, {"join": True})
    assert handle.result(PATIENCE) == handle.id
    handle = tasks.submit_next_run.options(unique=queue + "2").submit(queue + "2", {"successor": True})
    assert handle.result(PATIENCE) != handle.id
    cluster.attach(handle.result()).exception(PATIENCE)
    assert "warning" not in handle.status().details["last"]
