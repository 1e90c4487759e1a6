"""A backend for `django.tasks`, which Django 6.0 introduced.

    TASKS = {"default": {"BACKEND": "mwqueue.django.Backend"}}

Run the tasks with `python -m mwqueue worker --django`.
"""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

import django
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
from django.tasks.exceptions import TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import autodiscover_modules, import_string

from ._client import Client, default_client
from ._errors import NotFound
from ._http import Document
from ._job import Handler, Job, handlers, middlewares
from ._options import to_fields
from ._outcome import describe_exception, task_error

__all__ = ["Backend"]

_CONNECTION_OPTIONS = ("url", "token", "ca_file")


class Backend(BaseTaskBackend):  # type: ignore[misc]
    """Stores tasks in mw. OPTIONS can contain `url`, `token`, `ca_file`, and task options such as `retries`."""

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        try:
            self._fields = to_fields({k: v for k, v in self.options.items() if k not in _CONNECTION_OPTIONS})
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]['OPTIONS']: {error}") from None

    @property
    def client(self) -> Client:
        """The client. `client.attach(result.id)` gives access to cancellation, progress and logs."""
        connection = [self.options.get(name) for name in _CONNECTION_OPTIONS]
        return _shared_client(*connection) if any(connection) else default_client()

    def validate_task(self, task: Task) -> None:
        """Validate a task, and register it for workers. Django calls this method for every new task."""
        super().validate_task(task)
        handlers.setdefault(task.module_path, Handler(functools.partial(_run, task), origin=task.module_path))

    def enqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        """Store a task durably. It does not wait for the current database transaction."""
        self.validate_task(task)
        run_after = task.run_after.astimezone().isoformat() if task.run_after else None
        payload = {
            "args": normalize_json(args),
            "kwargs": normalize_json(kwargs),
            "backend": self.alias,
            "priority": int(task.priority),
            "run_after": run_after,
            "enqueued_at": timezone.now().astimezone().isoformat(),
        }
        fields = {"handler": task.module_path, "run": payload, "queue": task.queue_name, "priority": int(task.priority)}
        request = self._fields | fields | ({"at": run_after} if run_after else {})
        result = _new_result(task, self.client._submit(request, lambda *_: None).id, payload)
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        """Return the current state of a task, from any process."""
        try:
            handle = self.client.attach(result_id)
            details = handle.status().details
        except (ValueError, NotFound):
            raise TaskResultDoesNotExist(result_id) from None
        spec, task = details["spec"], None
        payload = spec.get("payload")
        if isinstance(payload, dict) and "enqueued_at" in payload:
            with contextlib.suppress(ImportError):
                task = import_string(spec["handler"])
        if not isinstance(task, Task):
            raise TaskResultDoesNotExist(f"{result_id} is not a Django task of this project, or its arguments are gone")
        result = _new_result(_as_enqueued(task, payload, spec.get("queue", "default")), handle.id, payload)
        _apply_attempts(result, details)
        if result.status == TaskResultStatus.SUCCESSFUL:
            _update(result, _return_value=handle.result())
        return result


@functools.cache
def _shared_client(url: str | None, token: str | None, ca_file: str | None) -> Client:
    return Client(url, token, ca_file=ca_file)  # Django creates one backend per thread.


def _parse_time(text: str | None) -> datetime | None:
    if not text:
        return None
    time = datetime.fromisoformat(text)
    return time if settings.USE_TZ else time.astimezone().replace(tzinfo=None)


def _as_enqueued(task: Task, payload: Document, queue: str) -> Task:
    run_after = _parse_time(payload["run_after"])
    return task.using(priority=payload["priority"], queue_name=queue, run_after=run_after, backend=payload["backend"])


def _new_result(task: Task, task_id: str, payload: Document) -> TaskResult:
    return TaskResult(
        task=task,
        id=task_id,
        status=TaskResultStatus.READY,
        enqueued_at=_parse_time(payload["enqueued_at"]),
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=payload["args"],
        kwargs=payload["kwargs"],
        backend=payload["backend"],
        errors=[],
        worker_ids=[],
    )


def _update(result: TaskResult, **fields: object) -> None:
    for name, value in fields.items():
        object.__setattr__(result, name, value)  # The class is frozen; Django's own backends do the same.


def _task_error(task_id: str, state: str, attempt: Document) -> TaskError:
    error = task_error(task_id, state, attempt)
    path = error.remote_type or f"mwqueue.{type(error).__name__}"
    path = path if "." in path else f"builtins.{path}"
    return TaskError(exception_class_path=path, traceback=error.remote_traceback or str(error))


def _apply_attempts(result: TaskResult, details: Document) -> None:
    runs, state = details["runs"] or [], details["state"]
    result.worker_ids.extend(run.get("worker", "") for run in runs)
    failures = [run for run in runs if run["outcome"] != "done" and not run.get("error", "").startswith("snoozed")]
    result.errors.extend(_task_error(result.id, run["outcome"], run) for run in failures)
    starts = [run["started"] for run in runs if "started" in run]
    if "ended" in details:
        status = TaskResultStatus.SUCCESSFUL if state == "done" else TaskResultStatus.FAILED
        _update(result, status=status, finished_at=_parse_time(details["ended"]))
        if state != "done" and not result.errors:
            result.errors.append(_task_error(result.id, state, {}))
    elif (current := details.get("current")) and (current["running"] or "cancelled" in current):
        _update(result, status=TaskResultStatus.RUNNING)
        result.worker_ids.append(current["worker"])
        starts.append(current.get("assigned") or current.get("cancelled"))
    if starts:
        _update(result, started_at=_parse_time(starts[0]), last_attempted_at=_parse_time(starts[-1]))


def _run(task: Task, job: Job) -> Any:
    task = _as_enqueued(task, job.payload, job.queue)
    result, sender, now = _new_result(task, job.task_id, job.payload), type(task.get_backend()), timezone.now()
    _update(result, status=TaskResultStatus.RUNNING, started_at=now, last_attempted_at=now)
    result.worker_ids.extend([""] * (job.attempt - 1) + [job.worker])  # A job does not name its earlier workers.
    task_started.send(sender, task_result=result)
    context = [TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = normalize_json(task.call(*context, *result.args, **result.kwargs))
    except BaseException as error:
        message, traceback = describe_exception(error)
        result.errors.append(_task_error(job.task_id, "failed", {"error": message, "stderr": traceback}))
        _update(result, status=TaskResultStatus.FAILED, finished_at=timezone.now())
        task_finished.send(sender, task_result=result)
        raise
    _update(result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
    task_finished.send(sender, task_result=result)
    return value


@contextlib.contextmanager
def _database_connections(job: Job) -> Any:
    """Drop broken and expired database connections around a job, as Django does around a request."""
    if handlers[job.handler].is_async:  # Django forbids access to connections on an event loop.
        yield
        return
    close_old_connections()
    try:
        yield
    finally:
        close_old_connections()


def setup_worker() -> None:
    """Prepare a worker's child process, for the flag `--django`."""
    if not os.environ.get("DJANGO_SETTINGS_MODULE"):
        raise ImproperlyConfigured("--django needs DJANGO_SETTINGS_MODULE, such as mysite.settings")
    middlewares.append(_database_connections)
    django.setup()
    autodiscover_modules("tasks")
