"""The rules of Django's "Tasks framework" documentation and of its built-in backends."""

import asyncio
from datetime import datetime, timedelta

import django
import pytest
from django.core.exceptions import ImproperlyConfigured
from django.tasks import TaskResultStatus, default_task_backend, task
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist, TaskResultMismatch
from django.tasks.signals import task_enqueued
from django.utils import timezone
from support import PATIENCE, eventually

from mwqueue.django import Backend, prepare


@pytest.fixture(scope="module")
def django_worker(mw_dev):
    with pytest.MonkeyPatch.context() as patch:  # Later test files start processes with other settings.
        patch.setenv("DJANGO_SETTINGS_MODULE", "site_app.settings")
        django.setup()
        with mw_dev.worker("--django", "-c1", "--queue=default,mail"):
            yield


@pytest.fixture
def app(django_worker, mw_client):
    from site_app import tasks

    return tasks


def finish(result):
    default_task_backend.client.attach(result.id).exception()
    result.refresh()
    return result


def test_life_cycle(app, mw_client):
    enqueued = []
    task_enqueued.connect(receiver := lambda sender, task_result, **_: enqueued.append((sender, task_result)))
    result = app.pair.enqueue((1, 2), b={"c": b"d"})
    task_enqueued.disconnect(receiver)
    assert enqueued == [(Backend, result)]
    assert (result.status, result.attempts, result.started_at, result.finished_at) == ("READY", 0, None, None)
    assert (result.args, result.kwargs, result.backend) == ([[1, 2]], {"b": {"c": "d"}}, "default")
    assert isinstance(result.id, str) and len(result.id) < 64
    with pytest.raises(ValueError, match="not finished"):
        _ = result.return_value
    finish(result)
    assert (result.status, result.return_value) == (TaskResultStatus.SUCCESSFUL, [[1, 2], {"c": "d"}])
    assert (result.attempts, result.errors) == (1, [])
    assert result.enqueued_at <= result.started_at == result.last_attempted_at
    assert result.enqueued_at <= result.finished_at
    assert app.pair.get_result(result.id) == result
    assert mw_client.attach(result.id).logs() == "Backend RUNNING 0\nBackend SUCCESSFUL 0\n"


def test_running(app, tmp_path):
    result = app.wait_for.enqueue(str(tmp_path / "go"))
    eventually(lambda: result.refresh() or result.status == TaskResultStatus.RUNNING)
    assert result.attempts == 1 and result.started_at and not result.is_finished
    (tmp_path / "go").touch()
    assert finish(result).return_value is None


@pytest.mark.parametrize(("kind", "error"), [("value", ValueError), ("exit", SystemExit)])
def test_failure(app, mw_client, kind, error):
    result = finish(app.fail.enqueue(kind))
    assert (result.status, [each.exception_class for each in result.errors]) == ("FAILED", [error])
    assert result.errors[0].traceback.endswith(f"{error.__name__}: no\n")
    with pytest.raises(ValueError, match="Task failed"):
        _ = result.return_value
    assert mw_client.attach(result.id).logs().endswith("Backend FAILED 1\n")


def test_values_must_be_json(app):
    with pytest.raises(TypeError, match="Unsupported type"):
        app.pair.enqueue(datetime.now())
    assert finish(app.complex_result.enqueue()).errors[0].exception_class is TypeError


def test_context_and_retries(app):
    result = finish(app.second_attempt.enqueue())
    assert (result.return_value, result.attempts, result.backend) == ([result.id, 2], 2, "retrying")
    assert [error.exception_class for error in result.errors] == [OSError]


@pytest.mark.parametrize("mode", ["mw_client", "mw_inline"])
@pytest.mark.parametrize(("ending", "children"), [("error", 10), ("snooze", 6)])
def test_only_a_retry_enqueues_again(app, request, tmp_path, mode, ending, children):
    request.getfixturevalue(mode)
    finish(app.enqueue_children.enqueue(str(tmp_path / ending)))
    assert len(set((tmp_path / ending).read_text().split())) == children


@pytest.mark.parametrize("mode", ["mw_client", "mw_inline"])
def test_declared_function_reuses_enqueued_children(app, request, tmp_path, mode):
    request.getfixturevalue(mode)
    app.enqueue_children_in_step.submit(str(tmp_path / "error")).result(PATIENCE)
    attempts = [line.split() for line in (tmp_path / "error").read_text().splitlines()]
    assert len(set(attempts[0])) == 5
    assert [len(set(ids)) for ids in zip(*attempts, strict=True)] == [1, 1, 1, 1, 2]


def test_async(app):
    async def main():
        result = await app.double.aenqueue(4)
        await default_task_backend.client.attach(result.id)
        await result.arefresh()
        assert result.return_value == (await app.double.aget_result(result.id)).return_value == 8

    asyncio.run(main())


def test_priority_and_run_after(app, mw_client):
    soon = timezone.now() + timedelta(seconds=0.3)
    deferred = app.pair.using(run_after=soon, queue_name="mail", priority=-5)
    result = finish(deferred.enqueue(1))
    assert result.started_at >= soon - timedelta(milliseconds=1)
    assert default_task_backend.get_result(result.id).task == deferred
    spec = mw_client.attach(result.id).status().details["spec"]
    assert (spec["queue"], spec["priority"]) == ("mail", -5)


def test_cancelled_task_has_failed(app, mw_client):
    result = app.pair.using(queue_name="unserved").enqueue(1)
    mw_client.attach(result.id).cancel()
    assert finish(result).status == "FAILED" and result.errors[0].exception_class.__name__ == "TaskCancelled"


def test_missing_results(app, mw_client):
    for result_id in "999999999", "nonsense", "", mw_client.command("true").id:
        with pytest.raises(TaskResultDoesNotExist):
            default_task_backend.get_result(result_id)
    with pytest.raises(TaskResultMismatch):
        app.double.get_result(app.pair.enqueue(1).id)


def test_validation(app):
    for changes in {"priority": 101}, {"queue_name": "unknown"}, {"run_after": datetime.now()}:
        with pytest.raises(InvalidTask):
            app.pair.using(**changes)
    with pytest.raises(InvalidTask):
        task(lambda: None)
    with pytest.raises(ImproperlyConfigured, match="did you mean 'retries'"):
        Backend("default", {"OPTIONS": {"retrys": 1}})
    assert list(default_task_backend.check()) == []


def test_unencodable_result_is_final(app):
    assert finish(app.complex_result.using(backend="retrying").enqueue()).attempts == 1


def test_large_arguments(app):
    text = "x" * 600_000
    result = finish(app.pair.enqueue(text, b=1))
    assert result.return_value == [text, 1]
    found = app.pair.get_result(result.id)
    assert (found.args, found.kwargs, found.enqueued_at) == ([text], {"b": 1}, result.enqueued_at)


def test_schedule(app, mw_client):
    with pytest.raises(TypeError, match="missing a required argument"):
        mw_client.schedules.put("django", "@every 1s", app.pair)
    mw_client.schedules.put("django", "@every 1s", prepare(app.pair, 1, b=2))
    task_id = eventually(lambda: mw_client.schedules.get("django").last_task_id)
    mw_client.schedules.delete("django")
    result = finish(app.pair.get_result(task_id))
    assert result.return_value == [1, 2] and result.enqueued_at


def test_schedule_of_a_function_without_arguments(app, mw_client, monkeypatch):
    mw_client.schedules.put("plain", "@every 1s", app.complex_result)
    task_id = eventually(lambda: mw_client.schedules.get("plain").last_task_id)
    mw_client.schedules.delete("plain")
    assert app.complex_result.get_result(task_id).args == []
    monkeypatch.setattr(type(app.complex_result), "get_backend", lambda _: object())
    with pytest.raises(TypeError, match=r"whose backend is mwqueue\.django\.Backend"):
        mw_client.schedules.put("plain", "@every 1s", app.complex_result)


def outside_of_apps():
    pass


def test_task_outside_of_apps_is_accepted(app, mw_client, caplog):
    mw_client.attach(task(outside_of_apps).enqueue().id).cancel()
    assert "does not find the tasks" not in caplog.text


@pytest.mark.parametrize("name", ["durable", "async_durable"])
def test_a_suspension_is_neither_a_failure_nor_a_finish(app, mw_client, mw_skip_sleep, name):
    result = getattr(app, name).enqueue()
    mw_skip_sleep(handle := mw_client.attach(result.id))
    assert (finish(result).return_value, result.errors) == (1, [])
    assert b"".join(handle.follow_logs()) == b"Backend RUNNING 0\nBackend RUNNING 0\nBackend SUCCESSFUL 0\n"


def test_a_durable_backend_declares_its_tasks(app):
    assert finish(app.countdown.enqueue(2)).return_value == "zero"


def test_inline_mode_overrides_the_url_of_a_backend(app, mw_inline):
    assert Backend("default", {"OPTIONS": {"url": "http://127.0.0.1:1", "token": "t"}}).client is mw_inline


@pytest.mark.parametrize("mode", ["mw_client", "mw_inline"])
def test_results_are_the_same_in_the_inline_mode(app, request, mode):
    request.getfixturevalue(mode)
    done, failed, retried = map(
        finish, [app.pair.enqueue(1, b=2), app.fail.enqueue("value"), app.second_attempt.enqueue()]
    )
    assert (done.status, done.return_value, done.args, done.kwargs) == ("SUCCESSFUL", [1, 2], [1], {"b": 2})
    assert done.enqueued_at <= done.started_at <= done.finished_at and app.pair.get_result(done.id) == done
    assert (failed.status, failed.attempts, failed.errors[0].exception_class) == ("FAILED", 1, ValueError)
    assert failed.errors[0].traceback.endswith("ValueError: no\n")
    assert (retried.attempts, [error.exception_class for error in retried.errors]) == (2, [OSError])
    sleeping = app.durable.enqueue()
    eventually(lambda: sleeping.refresh() or (sleeping.attempts and sleeping.status == "READY"))
    assert sleeping.errors == [] and default_task_backend.client.attach(sleeping.id).cancel()
    with pytest.raises(TaskResultDoesNotExist):
        app.pair.get_result("task-0099999999")


@pytest.mark.parametrize(
    ("ended", "microseconds"), [("2027-01-02T06:00:00.753Z", 0), ("2027-01-02T06:00:00.754Z", 900)]
)
def test_task_does_not_finish_before_it_starts(app, ended, microseconds):
    from mwqueue.django import _apply_attempts, _new_result

    result = _new_result(app.pair, "task-1", {"args": [], "kwargs": {}, "backend": "default", "enqueued_at": None})
    runs = [{"outcome": "done", "started": "2027-01-02T06:00:00.7531Z"}]
    _apply_attempts(result, {"state": "done", "ended": ended, "runs": runs})
    assert result.finished_at - result.started_at == timedelta(microseconds=microseconds)


def test_soft_timeout(app):
    assert [finish(each.enqueue()).return_value for each in (app.scan, app.ascan)] == ["partial"] * 2
    for options in {"timeout": 1}, {"durable": True}:
        with pytest.raises(ImproperlyConfigured, match="soft_timeout"):
            Backend("invalid", {"OPTIONS": {"soft_timeout": 2, **options}})
