"""Resumed arrays, the rules of workflow steps, and alerts."""

import asyncio

import pytest
import tasks
from repair_tasks import alert, gather, load, note, order, traced_load
from support import PATIENCE, eventually, run

import mwqueue as mw
from mwqueue.testing import find_mw


@pytest.fixture(scope="module")
def module_worker(mw_dev):
    with mw_dev.worker("repair_tasks", "tasks", "-q", "repairs", "-c1") as worker:
        yield worker


@pytest.fixture
def cluster(module_worker, mw_client):
    return mw_client


def notes(directory):
    return eventually(lambda: (directory / "notes").exists() and (directory / "notes").read_text())


def test_resumed_array_has_all_elements(cluster, mw_dev, tmp_path):
    def command(*args):
        return run(find_mw(), *args, env=mw_dev.env)

    for table in "bd":
        (tmp_path / table).touch()
    runs = [load.map("abcde", directory=tmp_path)]
    for table in "bd":
        with pytest.raises(mw.TaskFailed, match=f"{table} is corrupt"):
            runs[-1].result(PATIENCE)
        (tmp_path / table).unlink()
        runs.append(cluster.attach_array(command("resume", runs[-1].id).strip()))
    for array in runs[2], runs[1], cluster.attach_array(runs[0].id, with_retries=True):
        assert list(array) == array.result(PATIENCE) == list("ABCDE")
        assert dict(array.as_completed()) == dict(enumerate("ABCDE"))
        assert len(array) == 5 and array.done() and array.progress().text == "5 of 5"
        for verb in "wait", "results":
            assert command(verb, "--with-retries", f"{array.id}.1-4").count(" done") == 4
    for verb in "status", "wait", "results":  # The last run has reused these elements.
        assert command(verb, f"{runs[2].id}.1-2").count(" done") == 2
    assert cluster.attach_array(runs[0].id).exception()


def test_allowed_failure_and_finally(anywhere, tmp_path):
    flow = mw.Workflow()
    flow.add(note.options(finally_=True), tmp_path, "cleaned")
    lint = flow.add(tasks.invert.options(queue="repairs", allow_failure=True), 0)
    flow.add(note.options(after=lint), tmp_path, "built ")
    output = flow.add(tasks.echo.options(queue="repairs"), lint.output)
    handle = flow.submit()
    handle.result(PATIENCE)
    assert notes(tmp_path) == "built cleaned" and handle[output].result() is None


def test_results_keep_their_places_and_numbers(anywhere):
    flow = mw.Workflow()
    inverses = flow.map(tasks.invert.options(queue="repairs", name="inverses", allow_failure=True), [0, 1, 0, 2, 0])
    gathered = flow.add(gather.options(after=inverses), "inverses")
    handle = flow.submit()
    handle.result(PATIENCE)
    assert handle[gathered].result() == [[None, 1, None, 0.5, None], [2, 4]]


def test_gaps_that_a_master_has_not_placed_are_an_error():
    after = [{"task": "task-1", "elements": [{"index": 2, "result": "7"}], "without_result": 1}]
    fields = {"task": "task-2", "handler": "sum", "attempt": 1, "fence": 1, "idempotency_key": "k", "after": after}
    job = mw.Job(fields, lambda fraction, text: None)
    with pytest.raises(mw.Error, match="upgrade the masters"):
        job.result_of("task-1")
    assert job.results_by_index("task-1") == {2: 7}


def test_conditions(cluster, tmp_path):
    flow = mw.Workflow()
    mode = flow.add(tasks.echo.options(queue="repairs", name="mode"), "full")
    for branch in "full", "delta":
        flow.add(note.options(after=mode, if_=f'fromJSON(steps.mode.result) == "{branch}"'), tmp_path, branch)
    flow.add(note.options(after=flow.command("exit 99", skip_on=99)), tmp_path, "skipped")
    flow.submit().result(PATIENCE)
    assert notes(tmp_path) == "full"
    with mw.inline(), pytest.raises(mw.Error, match="if_"):
        flow.submit()


@pytest.mark.parametrize("fans_out", [False, True])
def test_hook_receives_step_item_and_error(anywhere, tmp_path, fans_out):
    flow = mw.Workflow(on_failure=alert, labels={"directory": str(tmp_path)})
    items = flow.add(tasks.echo.options(queue="repairs"), [1, 0]).output if fans_out else [1, 0]
    flow.map(tasks.invert.options(queue="repairs"), items)
    flow.submit()
    assert notes(tmp_path) == "invert 0 ZeroDivisionError"


def test_handles_resume(cluster, tmp_path):
    flow = mw.Workflow()
    step = flow.map(load, "ab", directory=tmp_path)
    (tmp_path / "b").touch()
    failed = [load.submit("b", tmp_path), load.map("ab", directory=tmp_path), flow.submit()]
    assert all(handle.exception(PATIENCE) for handle in failed)
    (tmp_path / "b").unlink()
    task, array, run = (handle.resume() for handle in failed)
    assert task.result(PATIENCE) == "B"
    assert array.result(PATIENCE) == run[step].result(PATIENCE) == ["A", "B"]
    with pytest.raises(mw.APIError, match="succeeded"):
        task.resume()


@pytest.fixture(params=["cluster", "inline"])
def broken(request, tmp_path):
    """Yield a directory in which the table b is corrupt, with a cluster and in the inline mode."""
    (tmp_path / "b").touch()
    if request.param == "cluster":
        request.getfixturevalue("cluster")
        yield tmp_path
    else:
        with mw.inline(raise_errors=False):
            yield tmp_path


def take_notes(directory):
    """Return and delete the notes, and repair the table b."""
    text = notes(directory)
    (directory / "notes").unlink()
    (directory / "b").unlink(missing_ok=True)
    return text


def refusal(call, **options):
    with pytest.raises(mw.APIError) as caught:
        call(**options)
    return caught.value


def test_retry_continues_a_function_and_its_child(broken):
    first = order.submit(broken)
    assert (first.exception(PATIENCE).state, take_notes(broken)) == ("failed", "$b")
    second = asyncio.run(first.aretry())
    assert (second.result(PATIENCE), second.status().details["spec"]["handler"]) == ("B", order.handler)
    assert take_notes(broken) == "b"
    assert refusal(first.retry).code == refusal(second.resume).code == "succeeded"
    assert first.id in [each.id for each in order.tasks("retried")]
    assert first.id not in [each.id for each in order.tasks("failed")]
    third = first.resume(from_start=True)
    assert (third.result(PATIENCE), take_notes(broken)) == ("B", "$b")


def test_retry_runs_the_skipped_dependents(broken):
    first = traced_load.submit("b", broken)
    dependent = traced_load.options(after=first).submit("c", broken)
    assert (dependent.exception(PATIENCE).state, take_notes(broken)) == ("skipped", "b")
    assert refusal(dependent.retry).code == "would_skip"
    assert first.retry().result(PATIENCE) == "B"
    eventually(lambda: notes(broken) == "bc")


def test_retry_of_an_array_has_all_elements(broken):
    first = traced_load.map("abc", directory=broken)
    assert (first.exception(PATIENCE).state, take_notes(broken)) == ("failed", "abc")
    second = first.retry()
    assert (second.result(PATIENCE), len(second), take_notes(broken)) == (list("ABC"), 3, "b")
    assert (second.retry().result(PATIENCE), take_notes(broken)) == (list("ABC"), "abc")


def test_retry_of_a_step_returns_the_step(broken):
    flow = mw.Workflow()
    first = flow.add(traced_load.options(name="first"), "a", broken)
    middle = flow.map(traced_load.options(after=first), "bc", directory=broken)
    last = flow.add(traced_load.options(after=middle), "d", broken)
    failed = flow.submit()
    assert (failed.exception(PATIENCE).state, take_notes(broken)) == ("failed", "abc")
    assert (failed[last].retry().result(PATIENCE), take_notes(broken)) == ("D", "bd")
    eventually(lambda: refusal(failed.resume).code == "succeeded")
    again = failed.resume(from_steps=[middle.id])
    assert (again.result(PATIENCE), again[middle].result(PATIENCE), take_notes(broken)) == (None, ["B", "C"], "bcd")
    assert (again.retry().result(PATIENCE), take_notes(broken)) == (None, "abcd")


@pytest.mark.parametrize(("answer", "calls"), [({"reuse": True}, "bz"), ({"from_steps": "first"}, "abz")])
def test_repair_after_a_cleanup_needs_an_answer(cluster, tmp_path, answer, calls):
    (tmp_path / "b").touch()
    flow = mw.Workflow()
    first = flow.add(note.options(name="first"), tmp_path, "a")
    flow.add(traced_load.options(after=first), "b", tmp_path)
    flow.add(note.options(finally_=True), tmp_path, "z")
    failed = flow.submit()
    assert (failed.exception(PATIENCE).state, take_notes(tmp_path)) == ("failed", "abz")
    error = refusal(failed.retry)
    assert error.code == "cleaned_work" and "reuse=True" in str(error)
    assert (failed.retry(**answer).result(PATIENCE), take_notes(tmp_path)) == (None, calls)


@pytest.mark.parametrize(("undoes", "calls"), [([], "bz"), (["first"], "abz")])
def test_repair_follows_undoes(cluster, tmp_path, undoes, calls):
    (tmp_path / "b").touch()
    flow = mw.Workflow()
    first = flow.add(note.options(name="first"), tmp_path, "a")
    flow.add(traced_load.options(after=first), "b", tmp_path)
    flow.add(note.options(finally_=True, after=first, undoes=undoes), tmp_path, "z")
    failed = flow.submit()
    assert (failed.exception(PATIENCE).state, take_notes(tmp_path)) == ("failed", "abz")
    assert (failed.retry().result(PATIENCE), take_notes(tmp_path)) == (None, calls)


def test_cleanup_runs_if_it_has_work_to_undo(anywhere, tmp_path):
    (tmp_path / "b").touch()
    flow = mw.Workflow()
    failed = flow.add(load, "b", tmp_path)
    partly = flow.map(load, ["a", "b"], directory=tmp_path)
    flow.add(note.options(finally_=True, undoes=failed), tmp_path, "unneeded")
    flow.add(note.options(finally_=True, undoes=[failed, partly]), tmp_path, "cleaned")
    assert flow.submit().exception(PATIENCE).state == "failed"
    assert notes(tmp_path) == "cleaned"


@pytest.mark.parametrize(("answer", "state"), [("current", "done"), ("original", "failed")])
def test_repair_after_a_deploy_needs_an_answer(cluster, mw_dev, queue, answer, state):
    cluster.schedules.put(queue, "@yearly", "false")
    failed = cluster.attach_command(run(find_mw(), "cron", "run", queue, env=mw_dev.env).strip())
    assert failed.exception(PATIENCE)
    cluster.schedules.put(queue, "@yearly", "true")
    error = refusal(failed.resume)
    assert error.code == "definition_changed" and "current=True" in str(error)
    resumed = failed.resume(**{answer: True})
    resumed.exception(PATIENCE)
    assert resumed.status().state == state
    cluster.schedules.delete(queue)


@pytest.mark.parametrize("options", [{"form_start": True}, {"reuse": "no"}, {"from_steps": [1]}])
def test_invalid_repair_options(options):
    with mw.inline(), pytest.raises(TypeError, match=next(iter(options))):
        tasks.echo.submit(1).retry(**options)


def test_join_returns_the_holder_of_a_unique_key(cluster, queue):
    holder = cluster.command("echo 1", unique=queue, hold=True)
    with pytest.raises(mw.KeyUsed):
        cluster.command("echo 2", unique=queue)
    assert cluster.command("echo 2", unique=queue, join=True).id == holder.id
    with pytest.raises(mw.APIError, match="needs a unique key"):
        cluster.command("echo 2", join=True)
    assert holder.cancel()


def test_join_returns_the_workflow_that_holds_a_unique_key(cluster, queue):
    def submit(command, **options):
        flow = mw.Workflow(**options)
        flow.command(command, hold=True)
        return flow.submit()

    holder = submit("echo 1", unique=queue)
    assert submit("echo 1", unique=queue).id == holder.id
    with pytest.raises(mw.KeyUsed):
        submit("echo 2", unique=queue)
    assert submit("echo 2", unique=queue, join=True).id == holder.id
    with pytest.raises(mw.APIError, match="needs a unique key"):
        submit("echo 2", join=True)
    assert holder.cancel()


def test_a_resumed_array_fails_if_its_earlier_run_is_gone(cluster, mw_dev):
    first = tasks.invert.options(queue="repairs").map([1, 0])
    assert first.exception(PATIENCE)
    resumed = first.resume()
    assert resumed.exception(PATIENCE)
    run(find_mw(), "rm", first.id, env=mw_dev.env)
    for array in resumed, cluster.attach_array(resumed.id):
        with pytest.raises(mw.ResultError, match="retries only some elements"):
            list(array.as_completed())
