"""Logging, live output, failure hooks, deployments, signals and outages."""

import os
import signal
import subprocess

import operations_tasks as ops
import pytest
import tasks
from support import PATIENCE, eventually, is_dead, run, started

import mwqueue as mw
from mwqueue.testing import DevCluster, find_mw


@pytest.fixture(scope="module")
def module_worker(mw_dev):
    with mw_dev.worker("operations_tasks", "-q", "ops", "-c1", "--max-memory-per-child=150M") as worker:
        yield worker


@pytest.fixture
def worker(module_worker, mw_client):
    return module_worker


def on_ops(task, **options):
    return task.options(queue="ops", **options)


def test_failures_reach_logging(worker):
    on_ops(ops.start_tracker).submit().result()
    handle = on_ops(tasks.invert).submit(0)
    handle.exception()
    eventually(lambda: f"tracked ERROR True {handle.id}" in worker.log())
    (line,) = (line for line in worker.log().splitlines() if line.startswith(f"tracked ERROR True {handle.id}"))
    assert "in invert" in line and handle.logs("stderr").count("Traceback") == 1
    crashed = on_ops(tasks.crash).submit("kill")
    eventually(lambda: f"ERROR mwqueue.task: {crashed.id} (tasks.crash) failed: the task's process" in worker.log())


@pytest.mark.parametrize("size", [3, 3 << 20])
def test_output_is_live(worker, tmp_path, size):
    handle = on_ops(ops.chatter).submit(tmp_path, size)
    followed = handle.follow_logs()
    assert next(followed).decode() == handle.logs() == "början\n"
    (tmp_path / "go").touch()
    assert "början\n" + b"".join(followed).decode() == handle.logs()
    assert handle.logs().endswith("xxx \\udcff\n") and ("characters omitted" in handle.logs()) == (size > 3)


def test_output_outlives_the_process(worker, tmp_path):
    handle = on_ops(ops.chatter).submit(tmp_path)
    eventually(handle.logs)
    os.kill(started(tmp_path), signal.SIGKILL)
    assert handle.exception() and handle.logs() == "början\n"


def hooked(task, directory):
    return on_ops(task, on_failure=ops.record, retries=1, backoff="1ms", labels={"directory": str(directory)})


def recorded(directory):
    return eventually(lambda: (directory / "failures").exists() and (directory / "failures").read_text())


def test_failure_hook_after_a_killed_process(worker, tmp_path):
    error = hooked(tasks.crash, tmp_path).submit("kill").exception()
    assert recorded(tmp_path) == f"tasks.crash 2 ('kill',) {{}} {error}\n"


def test_failure_hook_of_an_array(worker, tmp_path):
    hooked(tasks.invert, tmp_path).map([0, 1, 0])
    assert recorded(tmp_path).startswith("tasks.invert 1 None None")


def test_failure_hook_inline(mw_inline, tmp_path):
    hooked(tasks.invert, tmp_path).submit(1)
    error = hooked(tasks.invert, tmp_path).submit(0).exception()
    assert recorded(tmp_path) == f"tasks.invert 2 (0,) {{}} {error}\n"
    with pytest.raises(TypeError, match="failure_hook"):
        tasks.invert.options(on_failure=print)


def test_a_result_with_a_secret_fails(worker, mw_dev):
    run(find_mw(), "secret", "set", "leaked", input='a "secret" value', env=mw_dev.env)
    for handle in on_ops(ops.leak).submit("a "), on_ops(ops.leak).map(["b "]):
        with pytest.raises(mw.TaskError, match=r"the result contains the value of the secret \$TOKEN"):
            handle.result(PATIENCE)


@pytest.mark.parametrize("task", [ops.leak_in_declared_step, ops.leak_beside_sleep])
def test_a_step_with_a_secret_fails_and_runs_once(worker, mw_dev, tmp_path, task):
    run(find_mw(), "secret", "set", "leaked", input='a "secret" value', env=mw_dev.env)
    with pytest.raises(mw.TaskError, match=r"the step's result contains the value of the secret \$TOKEN"):
        on_ops(task).submit(tmp_path / "runs").result(PATIENCE)
    assert (tmp_path / "runs").read_text() == "ran\n"


def test_recycling_by_memory(worker):
    pids = [on_ops(ops.allocate).submit(size).result() for size in (1, 160 << 20, 1)]
    assert pids[0] == pids[1] != pids[2]


@pytest.mark.parametrize("size", [1100, 70_000, 2 << 20])
def test_map_with_large_values(worker, size):
    values = ["<é" + "x" * size, "small"]
    assert on_ops(tasks.echo).map(values).result() == values
    flow = mw.Workflow()
    last = flow.add(on_ops(tasks.echo), flow.map(on_ops(tasks.echo), values).output)
    assert flow.submit()[last].result() == values


def test_children_record_their_parent(worker, mw_client):
    (ids,) = on_ops(ops.descend).map([2]).result()
    specs = [mw_client.attach(each).status().details["spec"] for each in ids[1:]]
    assert [(s["parent"], s["depth"], s.get("priority")) for s in specs] == [
        (f"{ids[0]}.1", 1, None),
        (ids[1], 2, None),
    ]


@pytest.mark.parametrize("how", ["unchecked", "checked", "gil", "default", "handler"])
def test_sigterm_to_the_process_group_repeats_the_task(worker, tmp_path, how):
    handle = on_ops(ops.first_attempt_blocks).submit(tmp_path, how)
    os.killpg(started(tmp_path), signal.SIGTERM)
    assert handle.result(PATIENCE) == 2


def test_task_that_signals_itself_does_not_run_forever(worker):
    assert "start_new_session" in str(on_ops(ops.signal_own_group).submit().exception(PATIENCE))


def test_killed_worker_loses_its_tasks_immediately(mw_worker, queue, tmp_path):
    worker = mw_worker("operations_tasks", "-q", queue, "-c1", "--lease=1h")
    handle = ops.first_attempt_blocks.options(queue=queue).submit(tmp_path, "gil")
    pid = started(tmp_path)
    worker.process.kill()
    eventually(lambda: is_dead(pid) and handle.status().attempts == 1)
    assert handle.cancel()


def test_drain_does_not_wait_for_a_child_that_cannot_run(mw_worker, queue, tmp_path):
    worker = mw_worker("operations_tasks", "-q", queue, "--pool=thread", "--lease=5", "--grace=0.1")
    handle = ops.late_parent.options(queue=queue).submit(tmp_path)
    started(tmp_path)
    worker.process.terminate()
    eventually(lambda: "draining" in worker.log())
    (tmp_path / "go").touch()
    assert worker.process.wait(PATIENCE) == 0
    mw_worker("operations_tasks", "-q", queue, "--pool=thread")
    assert handle.result(PATIENCE) == 2


def test_recycled_process_without_the_task(mw_worker, mw_client, queue, tmp_path, monkeypatch):
    def deploy(*names):
        functions = "".join(f"@mw.task\ndef {name}(): return mw.current_job().attempt\n" for name in names)
        (tmp_path / "release.py").write_text("import mwqueue as mw\n" + functions)

    monkeypatch.syspath_prepend(tmp_path)
    deploy("kept", "removed")
    mw_worker("release", "-q", queue, "-c1", "--max-tasks-per-child=1")
    deploy("kept", "added")
    mw_client.call("release.kept", queue=queue).result(PATIENCE)
    removed = mw_client.call("release.removed", queue=queue, at_most_once=True)
    assert mw_client.call("release.added", queue=queue).result(PATIENCE) == 1
    deploy("removed")
    mw_worker("release", "-q", queue, "-c1")
    assert removed.result(PATIENCE) == 1


def test_drain_timeout_holds_while_the_master_is_frozen(tmp_path):
    flags = "-c1", "--lease=1h", "--drain-timeout=0", "--grace=0.1"
    with DevCluster(workers=1) as dev, dev.worker("tasks", *flags) as worker:
        tasks.block.using(dev.client()).submit(tmp_path)
        pid = started(tmp_path)
        dev.process.send_signal(signal.SIGSTOP)
        try:
            worker.process.terminate()
            assert worker.process.wait(30) == 0 and is_dead(pid)
        finally:
            dev.process.send_signal(signal.SIGCONT)


def test_store_outage_delays_only_large_results(tmp_path):
    with DevCluster() as dev, dev.worker("tasks", "-c1"), dev.client() as client:
        store = tmp_path / "store"
        subprocess.run([find_mw(), "store", "set", store], env=dev.env, check=True)
        away = store.rename(store.with_name("unmounted"))
        large = [tasks.count_up.using(client).submit(30_000) for _ in range(2)]
        for size in (1, 1000, 1):
            assert len(tasks.count_up.using(client).submit(size).result(PATIENCE)) == size
        assert not any(handle.done() for handle in large)
        away.rename(store)
        assert [len(handle.result(PATIENCE)) for handle in large] == [30_000] * 2
