"""A replay delivers outcomes in the recorded order, so a race has the same winner."""

import pytest
import race_tasks as tasks
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue.testing import skip_sleep


@pytest.fixture(scope="module", params=["process", "inline"])
def worker(request):
    if request.param == "inline":
        yield None
        return
    with request.getfixturevalue("mw_dev").worker("race_tasks", "-c1", "--queue=default") as started:
        yield started


@pytest.fixture(autouse=True)
def client(worker, request):
    return request.getfixturevalue("mw_client" if worker else "mw_inline")


@pytest.fixture
def path(tmp_path):
    (tmp_path / "effects").touch()
    return tmp_path / "effects"


def actions(path):
    return [word for word in path.read_text().split() if word != "late"]


def after_a_replay(handle):
    skip_sleep(handle)
    return handle.result(PATIENCE)


@pytest.mark.parametrize("how", ["result", "wait", "join"])
def test_a_timeout_of_a_thread_wins_again(path, how):
    assert (after_a_replay(tasks.order_in_a_thread.submit(path, how)), actions(path)) == ("cancel", ["cancel"])


@pytest.mark.parametrize("how", ["wait_for", "shield", "wait", "join"])
def test_a_timeout_of_an_asyncio_task_wins_again(path, how):
    assert (after_a_replay(tasks.order_in_a_task.submit(path, how)), actions(path)) == ("cancel", ["cancel"])


def test_a_step_that_runs_again_cannot_win_a_race_that_it_has_lost(path):
    handle = tasks.order_without_a_payment.options(retries=1, backoff="1ms").submit(path)
    assert (after_a_replay(handle), actions(path)) == ("cancel", ["cancel"])


@pytest.mark.parametrize("task", [tasks.quotes_in_threads, tasks.quotes_in_tasks], ids=lambda task: task.handler)
def test_the_winner_has_time_to_use_its_result(path, task):
    assert after_a_replay(task.submit(path)) == ["fast", "slow"]


def test_a_pool_can_take_its_items_in_another_order():
    assert after_a_replay(tasks.pool_in_another_order.submit()) == 2


def test_a_step_after_a_fan_out_can_be_renamed(path):
    assert (after_a_replay(tasks.renamed_step.submit(path)), actions(path)) == (4, ["old", "new"])


def test_a_slow_child_does_not_block_the_other_branches(path):
    handle = tasks.ingest.submit(path)
    eventually(lambda: {"stored-1", "stored-2", "stored-3"} <= set(actions(path)))
    assert "stored-0" not in actions(path)
    mw.send(next(word for word in actions(path) if word.startswith("task-")), "go")
    handle.result(PATIENCE)
    assert actions(path).count("stored-0") == 1
