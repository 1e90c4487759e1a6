"""Retries and resumes in the inline mode. They follow internal/policy/retries, or refuse the request."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Protocol

from .._base.errors import APIError, Error
from .._base.http import Document
from .journal import InlineJournal

DEPENDENCY_FIELDS = "after", "after-any", "after-failed", "each-from"


class _DurableRun(Protocol):
    @property
    def journal(self) -> InlineJournal: ...


class _Backend(Protocol):
    """The part of the inline backend that a repair uses."""

    _tasks: dict[str, Document]

    @property
    def _runs(self) -> Mapping[str, _DurableRun]: ...

    def latest_run(self, ref: Document) -> str: ...

    def _find(self, task_id: str) -> Document: ...

    def _id_of(self, dependency: str) -> str: ...

    def _run(self, request: Document, steps: dict[str, Document], name: str, earlier: Document | None) -> Document: ...

    def _run_steps(
        self, request: Document, plan: dict[str, Document], run: Callable[[str, dict[str, Document]], Document]
    ) -> Document: ...


class InlineRepair:
    """One retry or resume, with the fields of its request."""

    def __init__(self, backend: _Backend, fields: Document) -> None:
        self._backend, self._fields = backend, fields
        self._from: list[str] = fields.get("from", [])

    def run(self, task: Document) -> Document:
        """Repair a task and its dependents, and return the run that continues the task."""
        if self._fields.get("current"):
            raise Error("the inline mode has no schedules, so it has no present definition; omit current")
        if self._fields.get("from_start") and self._from:
            raise APIError("from_steps cannot be used with from_start, which runs every step again", "invalid", 400)
        is_repeated = bool(self._fields.get("retry")) and _state(task) == "done" and not self._from
        starts_over = is_repeated or bool(self._fields.get("from_start"))
        if "workflow" not in task:
            new = self._repair(task, starts_over, self._from)
        elif starts_over and _state(task) == "done":
            steps = self._newest(self._backend._find(task["workflow"]))["tasks"]
            return self._rerun(steps[task["name"]], steps, None)
        else:
            workflow = self._backend._find(task["workflow"])
            new = self._repair(workflow, False, [task["name"]] if starts_over else self._from)["tasks"][task["name"]]
        self._run_dependents()
        return new

    def _newest(self, task: Document) -> Document:
        while "retried_as" in task:
            task = self._backend._find(task["retried_as"])
        return task

    def _repair(self, task: Document, starts_over: bool, forced: list[str]) -> Document:
        task = self._newest(task)
        if not _state(task):
            raise APIError(f"{task['id']} has not ended", "not_finished", 409)
        if _state(task) == "done" and not starts_over and not (forced and "plan" in task):
            raise APIError(f"{task['id']} has succeeded, so there is nothing to resume", "succeeded", 409)
        if "plan" in task:
            return self._repair_workflow(task, list(task["plan"]) if starts_over else forced)
        if not self._has_inputs(task["request"]):
            raise APIError(f"{task['id']} would be skipped again; retry its dependency instead", "would_skip", 409)
        if forced and task["id"] not in self._backend._runs:
            raise APIError(f"{task['id']} is not a workflow or a durable function, so it has no steps", "invalid", 400)
        if forced:
            self._backend._runs[task["id"]].journal.rerun_failed_steps(forced)
        return self._rerun(task, {}, None if starts_over else task)

    def _repair_workflow(self, workflow: Document, forced: list[str]) -> Document:
        plan: dict[str, Document] = workflow["plan"]
        if unknown := [name for name in forced if name not in plan]:
            raise APIError(f"{workflow['id']} has no step {unknown[0]!r}", "invalid", 400)
        if set(forced) != set(plan) and any(step.get("finally") for step in plan.values()):
            raise Error("the inline mode cannot continue a workflow that has the option finally_; use mw_client")
        old: dict[str, Document] = workflow["tasks"]

        def run(name: str, steps: dict[str, Document]) -> Document:
            step, inputs = old[name], _dependencies(plan[name])
            if name in forced or any(steps[each] is not old[each] for each in inputs if each in plan):
                return self._rerun(step, steps, None)
            is_unneeded = _state(step) == "skipped" and all(each in plan for each in inputs)
            if _state(step) == "done" or is_unneeded or (_state(step) == "failed" and step["may_fail"]):
                return step
            return self._rerun(step, steps, step)

        new = self._backend._run_steps(_without_key(workflow["settings"]), plan, run)
        workflow["retried_as"] = new["id"]
        return new

    def _rerun(self, task: Document, steps: dict[str, Document], earlier: Document | None) -> Document:
        """Run a task's request again. The new run keeps the journal and the successful elements of `earlier`."""
        if earlier and (run := self._backend._runs.get(earlier["id"])):
            if _state(earlier) == "cancelled" and run.journal.entries:
                raise Error("the inline mode cannot continue a cancelled durable function; use mw_client")
            run.journal.rerun_raised_children(earlier["outcome"].get("last", {}).get("error", ""))
            for child in map(self._backend._find, run.journal.failed_children()):
                if _state(self._newest(child)) == "failed":
                    InlineRepair(self._backend, {}).run(child)
        request = _without_key(task["request"])
        for field in request.keys() & DEPENDENCY_FIELDS:
            request[field] = [name if name in steps else self._latest(name)["id"] for name in request[field]]
        new = self._backend._run(request, steps, task["name"], earlier)
        task["retried_as"] = new["id"]
        if "workflow" in task:
            new["workflow"] = task["workflow"]
        return new

    def _latest(self, dependency: str) -> Document:
        return self._backend._find(self._backend.latest_run({"id": self._backend._id_of(dependency)}))

    def _has_inputs(self, request: Document) -> bool:
        """Report whether the dependencies that must succeed have succeeded, or still can."""
        needed = *request.get("after", ()), *request.get("each-from", ())
        return all(_state(self._latest(each)) in ("", "done") for each in needed)

    def _run_dependents(self) -> None:
        for task in list(self._backend._tasks.values()):
            if _state(task) != "skipped" or task.keys() & {"workflow", "retried_as"}:
                continue
            request = task["request"]
            if not request.get("after-failed") and self._has_inputs(request):
                self._rerun(task, {}, None)


def _state(task: Document) -> str:
    """Return a task's final state, or an empty string."""
    return str(task.get("outcome", {}).get("state", ""))


def _dependencies(request: Document) -> list[str]:
    return [name for field in DEPENDENCY_FIELDS for name in request.get(field, ())]


def _without_key(request: Document) -> Document:
    return {name: value for name, value in request.items() if name != "key"}
