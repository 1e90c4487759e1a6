"""Recurring tasks."""

from __future__ import annotations

import builtins
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, Protocol
from urllib.parse import quote

from .._base.http import Document, Transport
from .._base.options import Duration, format_duration
from .._values.codec import encode
from .aio import in_thread

if TYPE_CHECKING:
    from .._base import wire


class Schedulable(Protocol):
    """A `Call` or a `Workflow`."""

    def _schedule_fields(self) -> Document: ...


@dataclass(frozen=True)
class Schedule:
    """A recurring task."""

    name: str
    cron: str
    zone: str
    paused: bool
    next_runs: tuple[datetime, ...]
    last_task_id: str | None


def _parse(schedule: wire.OpsSchedule) -> Schedule:
    return Schedule(
        name=schedule["name"],
        cron=schedule["cron"],
        zone=schedule.get("zone", "UTC"),
        paused=schedule["paused"] or "paused_until" in schedule,
        next_runs=tuple(map(datetime.fromisoformat, schedule["next"] or ())),
        last_task_id=schedule["task"]["id"] if "task" in schedule else None,
    )


def _prepare_django_task(task: Any) -> Schedulable:
    backend: Any = task.get_backend() if hasattr(task, "get_backend") else None
    if not hasattr(backend, "_prepare"):
        raise TypeError(f"{task!r} is not a django.tasks function whose backend is mwqueue.django.Backend")
    call: Schedulable = backend._prepare(task, (), {})
    return call


def _path(name: str) -> str:
    return "/schedules/" + quote(name, safe="")


class Schedules:
    """The schedules of a cluster. The master runs them, so no scheduler process is needed."""

    def __init__(self, http: Transport) -> None:
        self._http = http

    def put(
        self,
        name: str,
        cron: str,
        work: Schedulable | str,
        *,
        zone: str = "UTC",
        overlap: Literal["skip", "queue", "replace"] | None = None,
        missed: Literal["run_once", "skip", "all"] | None = None,
        jitter: Duration = 0,
    ) -> None:
        """Create or replace a schedule.

        `cron` is a cron expression, or a text such as "@every 10m". `work` is the result of
        `Task.prepare` or `mwqueue.django.prepare`, a `Workflow` or a command line.
        """
        if hasattr(work, "enqueue"):  # a function of django.tasks, without arguments
            work = _prepare_django_task(work)
        if not isinstance(work, str) and not hasattr(work, "_schedule_fields"):
            raise TypeError(f"cannot schedule {work!r}: pass task.prepare(...), a Workflow or a command line")
        fields = {"task": {"run": work}} if isinstance(work, str) else work._schedule_fields()
        timing = {"cron": cron, "zone": zone, "overlap": overlap, "missed": missed, "jitter": format_duration(jitter)}
        self._http.call("PUT", _path(name), encode(timing | fields).encode())

    def get(self, name: str) -> Schedule:
        """Return a schedule, or raise `NotFound`."""
        return _parse(self._http.call("GET", _path(name)))

    def list(self) -> builtins.list[Schedule]:
        """Return all schedules."""
        found: wire.Schedules = self._http.call("GET", "/schedules")
        return [_parse(schedule) for schedule in found["schedules"] or ()]

    def pause(self, name: str) -> None:
        """Stop submitting tasks until `resume` is called."""
        self._http.call("POST", _path(name) + "/pause", {})

    def resume(self, name: str) -> None:
        """Resume a paused schedule."""
        self._http.call("POST", _path(name) + "/resume")

    def delete(self, name: str) -> None:
        """Delete a schedule. Its submitted tasks continue."""
        self._http.call("DELETE", _path(name))

    aput = in_thread(put)
    aget = in_thread(get)
    alist = in_thread(list)
    apause = in_thread(pause)
    aresume = in_thread(resume)
    adelete = in_thread(delete)
