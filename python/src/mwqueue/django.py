"""A backend for `django.tasks`, which Django 6.0 introduced.

    TASKS = {"default": {"BACKEND": "mwqueue.django.Backend"}}

Run the tasks with `python -m mwqueue worker --django`.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast

from asgiref.sync import async_to_sync, iscoroutinefunction
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db.transaction import TransactionManagementError
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
from django.tasks.exceptions import TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from ._api.client import Client, default_client, json_decoder
from ._api.task import Call
from ._base.errors import APIError, NotFound, ResultError
from ._base.http import Document
from ._base.options import reject_call_name, to_fields
from ._context.job import Handler, Job, running_job
from ._context.parent import TimestampedRequest, check_reuse_option
from ._context.registry import register
from ._inline.mode import is_inline
from ._replay.declared.children import IdentifiedRequest
from ._replay.declared.journal import recording
from ._running import soft_timeout
from ._running.attempt import FailedFinally
from ._values.outcome import describe_exception, task_error
from ._worker.django_setup import setup_worker

if TYPE_CHECKING:
    from ._base import wire

__all__ = ["Backend", "prepare", "setup_worker"]

_CONNECTION_OPTIONS = ("url", "token", "ca_file")

# The history of mw 1.2 drops a large spec, but keeps its labels. This label holds what `get_result` needs.
_LABEL, _LABEL_THRESHOLD = "django-task", 1024

_registered: set[object] = set()  # functions


class Backend(BaseTaskBackend):  # type: ignore[misc]
    """Stores tasks in mw. OPTIONS can contain `url`, `token`, `ca_file`, and task options such as `retries`.

    `soft_timeout` has the same meaning as for `mwqueue.task`.
    The option `outbox` names a database whose current transaction each enqueue joins. With `durable`, the
    backend's tasks are declared durable functions. `reuse_children` has the same meaning as for `mwqueue.task`.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        options = {k: v for k, v in self.options.items() if k not in _CONNECTION_OPTIONS}
        self._outbox = options.pop("outbox", None)
        self._is_durable = bool(options.pop("durable", False))
        self._reuses_children = options.pop("reuse_children", None)
        try:
            self._soft_timeout = soft_timeout.parse(options.pop("soft_timeout", None), self._is_durable)
            check_reuse_option(self._reuses_children)
            self._fields = to_fields(options)
            soft_timeout.check_order(self._soft_timeout, self._fields.get("timeout"))
            reject_call_name(self._fields, "a backend")
            if self._outbox and self._outbox not in settings.DATABASES:
                raise ValueError(f'outbox is {self._outbox!r}, must be a database alias such as "default"')
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]['OPTIONS']: {error}") from None

    @property
    def client(self) -> Client:
        """The client. `client.attach(result.id)` gives access to cancellation, progress and logs."""
        connection = [self.options.get(name) for name in _CONNECTION_OPTIONS]
        return _shared_client(*connection) if any(connection) and not is_inline() else default_client()

    def validate_task(self, task: Task) -> None:
        """Validate a task, and register it for workers. Django calls this method for every new task."""
        super().validate_task(task)
        if task.func in _registered:  # Django also validates each copy of a task.
            return
        handler = Handler(
            functools.partial(_run, task, self._soft_timeout),
            origin=task.module_path,
            arguments=_arguments,
            is_durable=self._is_durable,
            reuses_children=self._reuses_children,
        )
        register(task.module_path, task.func, handler)
        _registered.add(task.func)

    def enqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        """Store a task durably. Without the option `outbox`, it ignores the current database transaction."""
        request = self._request(task, args, kwargs, timezone.now().astimezone().isoformat())
        # A declared function has no transaction to join outside its steps, so the task becomes a recorded child.
        # A child could overtake the rows with its order key, so the outbox refuses such a task instead.
        if self._outbox and (not recording() or "order-key" in request):
            result_id = self._add_to_outbox(request)
        else:
            if recording():
                request = IdentifiedRequest(request, [request["run"]["args"], request["run"]["kwargs"]])
            elif running_job.get():
                request = TimestampedRequest(request, self._request(task, args, kwargs, None))
            result_id = self.client._submit(request, lambda *_: None).id
        result = _new_result(task, result_id, request["run"])
        task_enqueued.send(type(self), task_result=result)
        return result

    def _add_to_outbox(self, request: Document) -> str:
        from .outbox._table import insert, open_transactions  # Its model needs the app "mwqueue.outbox".

        if (aliases := open_transactions()) and self._outbox not in aliases:
            raise TransactionManagementError(
                f"the outbox of the database {self._outbox!r} cannot join the transaction of {aliases[0]!r}; "
                f"enqueue through a backend whose option outbox is {aliases[0]!r}, "
                f"or in transaction.on_commit(..., using={aliases[0]!r})"
            )
        return insert(request, self._outbox, self.alias)

    def _prepare(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Call[Any]:
        """Implements `prepare`. `Schedules.put` also calls it, for a function without arguments."""
        context = [None] if task.takes_context else []
        inspect.signature(task.func, follow_wrapped=False).bind(*context, *args, **kwargs)
        return Call(self._request(task, args, kwargs, None), json_decoder(Any))

    def _request(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any], now: str | None) -> Document:
        self.validate_task(task)
        run_after = task.run_after.astimezone().isoformat() if task.run_after else None
        payload = {
            "args": normalize_json(args),
            "kwargs": normalize_json(kwargs),
            "backend": self.alias,
            "priority": int(task.priority),
            "run_after": run_after,
            "enqueued_at": now,
        }
        fields = {"handler": task.module_path, "run": payload, "queue": task.queue_name, "priority": int(task.priority)}
        request = self._fields | fields | ({"at": run_after} if run_after else {})
        text = json.dumps(request, default=str)
        if len(text) + 5 * sum(map(text.count, "<>&")) > _LABEL_THRESHOLD:  # The server escapes these characters.
            summary = json.dumps([task.module_path, self.alias, int(task.priority), run_after, now])
            request["label"] = request.get("label", {}) | {_LABEL: summary}
        return request

    def get_result(self, result_id: str) -> TaskResult:
        """Return the current state of a task, from any process."""
        if self._outbox and not str(result_id).removeprefix("task-").isdecimal():
            return self._outbox_result(str(result_id).removeprefix("key="))
        try:
            handle = self.client.attach(result_id)._current()
            details = handle.status().details
        except (ValueError, NotFound):
            raise TaskResultDoesNotExist(result_id) from None
        spec, task = details["spec"], None
        handler, payload = spec.get("handler"), spec.get("payload")
        if payload is None and (summary := spec.get("labels", {}).get(_LABEL)) and "hook_of" not in spec:
            handler, *values = json.loads(summary)
            payload = dict(zip(("backend", "priority", "run_after", "enqueued_at"), values, strict=True))
        if isinstance(payload, dict) and "enqueued_at" in payload:
            with contextlib.suppress(ImportError):
                task = import_string(handler)
        if not isinstance(task, Task):
            raise TaskResultDoesNotExist(f"{result_id} is not a Django task of this project, or its arguments are gone")
        payload["enqueued_at"] = payload["enqueued_at"] or details["submitted"]
        result = _new_result(_as_enqueued(task, payload, spec.get("queue", "default")), handle.id, payload)
        _apply_attempts(result, cast("wire.OpsDetails", details))
        if result.status == TaskResultStatus.SUCCESSFUL:
            _update(result, _return_value=handle.result())
        return result

    def _outbox_result(self, key: str) -> TaskResult:
        from .outbox.models import Row

        # The table comes first, because a relay deletes a row after it has created the task.
        if row := Row.objects.using(self._outbox).filter(key=key, backend=self.alias).first():
            request = json.loads(row.task)
            task = _as_enqueued(import_string(request["handler"]), request["run"], request["queue"])
            result = _new_result(task, key, request["run"])
            if row.failed:
                _update(result, status=TaskResultStatus.FAILED)
                result.errors.append(TaskError(exception_class_path="mwqueue.Error", traceback=row.error))
            return result
        try:
            result = self.get_result(self.client._backend.look_up(key)["id"])
        except NotFound:
            raise TaskResultDoesNotExist(key) from None
        _update(result, id=key)
        return result


def prepare(task: Task, /, *args: Any, **kwargs: Any) -> Call[Any]:
    """Bind the arguments of a `django.tasks` function, for `Schedules.put`."""
    if not isinstance(task, Task) or not isinstance(backend := task.get_backend(), Backend):
        raise TypeError(f"{task!r} is not a django.tasks function whose backend is mwqueue.django.Backend")
    return backend._prepare(task, args, kwargs)


class _LargeResult(TaskResult):  # type: ignore[misc]
    """A result that downloads its arguments on first use, because `refresh` does not need them."""

    def __post_init__(self) -> None:
        for name in "args", "kwargs":
            object.__delattr__(self, name)

    def __getattr__(self, name: str) -> Any:
        if name in ("args", "kwargs"):
            try:
                payload = self.task.get_backend().client.request("GET", f"/v1/tasks/{self.id}/payload")
            except APIError as error:
                raise ResultError(f"cannot read the arguments of {self.id}: {error}") from error
            _update(self, args=payload["args"], kwargs=payload["kwargs"])
        return object.__getattribute__(self, name)

    def __repr__(self) -> str:
        return f"<TaskResult {self.id} {self.status}>"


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
    return (TaskResult if "args" in payload else _LargeResult)(
        task=task,
        id=task_id,
        status=TaskResultStatus.READY,
        enqueued_at=_parse_time(payload["enqueued_at"]),
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=payload.get("args"),
        kwargs=payload.get("kwargs"),
        backend=payload["backend"],
        errors=[],
        worker_ids=[],
    )


def _update(result: TaskResult, **fields: object) -> None:
    for name, value in fields.items():
        object.__setattr__(result, name, value)  # The class is frozen; Django's own backends do the same.


def _task_error(task_id: str, state: str, attempt: Mapping[str, Any]) -> TaskError:
    error = task_error(task_id, state, attempt)
    path = error.remote_type or f"mwqueue.{type(error).__name__}"
    path = path if "." in path else f"builtins.{path}"
    return TaskError(exception_class_path=path, traceback=error.remote_traceback or str(error))


def _apply_attempts(result: TaskResult, details: wire.OpsDetails) -> None:
    runs, state = details["runs"] or [], details["state"]
    result.worker_ids.extend(run.get("worker", "") for run in runs)
    failures = [run for run in runs if run["outcome"] != "done" and not run.get("error", "").startswith("snoozed")]
    result.errors.extend(_task_error(result.id, run["outcome"], run) for run in failures if "awaits" not in run)
    starts: list[str | None] = [run["started"] for run in runs if "started" in run]
    if "ended" in details:
        status = TaskResultStatus.SUCCESSFUL if state == "done" else TaskResultStatus.FAILED
        # The end is on the server's clock and rounded down to milliseconds, so it can precede a start.
        ended = max([details["ended"], *filter(None, starts)], key=datetime.fromisoformat)
        _update(result, status=status, finished_at=_parse_time(ended))
        if state != "done" and not result.errors:
            result.errors.append(_task_error(result.id, state, {}))
    elif (current := details.get("current")) and (current["running"] or "cancelled" in current):
        _update(result, status=TaskResultStatus.RUNNING)
        result.worker_ids.append(current["worker"])
        starts.append(current.get("assigned") or current.get("cancelled"))
    if starts:
        _update(result, started_at=_parse_time(starts[0]), last_attempted_at=_parse_time(starts[-1]))


def _arguments(job: Job) -> tuple[Sequence[Any], Mapping[str, Any]]:
    return job.payload["args"], job.payload["kwargs"]


def _call(task: Task, limit: float | None, job: Job, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    if not limit:
        return task.call(*args, **kwargs)
    if iscoroutinefunction(task.func):
        return async_to_sync(soft_timeout.acall)(task.func(*args, **kwargs), job, limit)
    return soft_timeout.call(lambda: task.call(*args, **kwargs), job, limit)


def _run(task: Task, soft_limit: float | None, job: Job) -> Any:
    task = _as_enqueued(task, job.payload, job.queue)
    result, sender, now = _new_result(task, job.task_id, job.payload), type(task.get_backend()), timezone.now()
    _update(result, status=TaskResultStatus.RUNNING, started_at=now, last_attempted_at=now)
    if not result.enqueued_at:  # A schedule has submitted the task.
        _update(result, enqueued_at=_parse_time(job._job.get("scheduled_at")) or now)
    result.worker_ids.extend([""] * (job.attempt - 1) + [job.worker])  # A job does not name its earlier workers.
    task_started.send(sender, task_result=result)
    context = [TaskContext(task_result=result)] if task.takes_context else []
    has_returned = False
    try:
        value = _call(task, soft_limit, job, [*context, *result.args], result.kwargs)
        job._journal.raise_if_ended()
        has_returned = True
        value = normalize_json(value)
    except BaseException as error:
        job._journal.raise_if_ended()  # A suspended task has not finished.
        if has_returned:
            error.add_note("The function succeeded and is not retried. Return a value that JSON can represent.")
        message, traceback = describe_exception(error)
        result.errors.append(_task_error(job.task_id, "failed", {"error": message, "stderr": traceback}))
        _update(result, status=TaskResultStatus.FAILED, finished_at=timezone.now())
        task_finished.send(sender, task_result=result)
        if has_returned:
            raise FailedFinally(error) from None
        raise
    _update(result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
    task_finished.send(sender, task_result=result)
    return value
