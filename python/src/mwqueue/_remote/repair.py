"""Retries and resumes: their options, and the request."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

from .._base.errors import APIError, Error, Unavailable
from .._base.http import Document, Transport, api_error


class RepairOptions(TypedDict, total=False):
    """The options of `Handle.retry` and `Handle.resume`."""

    from_start: bool
    """Reuse nothing: all steps and elements run again, and a durable function starts with an empty journal."""
    from_steps: str | Sequence[str]
    """Also run these steps of a workflow again, with their dependents, or these failed steps of a durable function."""
    current: bool
    """Use the present definition of the run's schedule, and also run its changed steps again."""
    original: bool
    """Use the run's own definition, although its schedule has changed."""
    reuse: bool
    """Keep the successful steps, although a `finally_` step may have removed their work."""


# A refusal's own text names the flags of the mw command.
_ANSWERS = {
    "definition_changed": "current=True or original=True",
    "cleaned_work": "from_steps=[name], from_start=True or reuse=True",
}


def repair_fields(options: RepairOptions) -> Document:
    """Return the fields of a request, without those that have their default value."""
    fields: Document = {}
    for name, value in options.items():
        if name not in RepairOptions.__annotations__:
            raise TypeError(f"unknown option {name!r}; the options are {', '.join(RepairOptions.__annotations__)}")
        if name == "from_steps":
            names = [value] if isinstance(value, str) else value
            if not isinstance(names, Sequence) or not all(isinstance(each, str) for each in names):
                raise TypeError(f"from_steps must be a list of step names, not {value!r}")
            fields["from"] = list(names)
        elif isinstance(value, bool):
            fields[name] = value
        else:
            raise TypeError(f"{name} must be True or False, not {value!r}")
    return {name: value for name, value in fields.items() if value}


def repair(http: Transport, task_id: str, fields: Document) -> Document:
    """Retry or resume a task, and return a reference to the run that continues it."""
    frames = http.stream("POST", "/tasks/resume", {"ids": [task_id], **fields})
    reports = [frame["item"] for frame in frames if "item" in frame]
    for report in reports:
        if "error" in report:
            raise _refusal(task_id, report["error"])
    own = next((report for report in reports if not report.get("dependent")), None)
    if own is None:  # Only dependents were left to run.
        return {"id": http.call("GET", f"/tasks/{task_id}/retries")["decider"]}
    if own["of"] != task_id and (step := http.call("GET", f"/tasks/{task_id}")["spec"].get("step")):
        return _step_in(http, own["as"], step)
    return dict(own["as"])


def _refusal(task_id: str, problem: Document) -> Error:
    if problem.get("status") == 503:
        return Unavailable(f"the repair of {task_id} was interrupted, so check the task: {problem['detail']}")
    if answer := _ANSWERS.get(problem["code"]):
        problem = {**problem, "detail": f"{problem['detail']} (in Python, pass {answer})"}
    return api_error(problem)


def _step_in(http: Transport, run: Document, name: str) -> Document:
    """Return a step of a workflow's new run, or the run itself if the step runs alone."""
    try:
        steps = http.call("GET", f"/tasks/{run['id']}/steps")["steps"]
    except APIError as error:
        if error.code != "not_a_workflow":
            raise
        return run
    for step in steps:
        if step["name"] == name:
            return {"id": step["task"]["id"]}
    raise Error(f"the workflow continues as {run['id']}, which has no step {name!r}")
