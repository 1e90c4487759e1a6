"""Cancelling a task with its descendants, and cancelling only the tasks that have not started."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from .._base.errors import Error
from .._base.http import Document, Transport, api_error

if TYPE_CHECKING:
    from .._base import wire


def is_unstarted(task: wire.OpsDetails) -> bool:
    """Report whether a task has had no attempt, and no worker has it."""
    return task["group"] == "waiting" and not task["attempts"]


def control(http: Transport, action: str, ids: Iterable[str]) -> None:
    """Hold, release or cancel tasks, except for finished tasks."""
    if not (listed := list(ids)):
        return
    for frame in http.stream("POST", "/tasks/control", {"action": action, "ids": listed}):
        problem = frame.get("item", {}).get("error")
        if problem and problem.get("code") != "finished":
            raise api_error(problem)


def cancel_tree(http: Transport, ref: Document) -> None:
    """Cancel a task and its descendants, and wait until all of them have finished."""
    list(http.stream("POST", "/tasks/cancel-tree", {"ids": [ref["id"]]}))


def cancel_unstarted(http: Transport, ref: Document) -> bool:
    """Cancel a task unless it has started, and report whether it was cancelled.

    The task is held first, so that it cannot start between the check and its cancellation.
    """
    path = f"/tasks/{ref['id']}?stamp={ref.get('stamp', '')}"
    task: wire.OpsDetails = http.call("GET", path)
    if "array" in task["spec"] or "workflow" in task["spec"]:
        raise Error(f"{ref['id']} is a job array or a workflow, but unless_started applies only to a single task")
    if not is_unstarted(task):
        return False
    is_cancelled = False
    try:
        control(http, "hold", [task["id"]])
        # A task that finishes during the first read can appear to be waiting.
        if is_unstarted(http.call("GET", path)) and is_unstarted(http.call("GET", path)):
            control(http, "cancel", [task["id"]])
            is_cancelled = True
    finally:
        if not is_cancelled and task["phase"] != "held":
            _release(http, task["id"])
    return is_cancelled


def _release(http: Transport, task_id: str) -> None:
    try:
        control(http, "release", [task_id])
    except Error as error:
        error.add_note(f'{task_id} may still be held; run "mw release {task_id}"')
        raise
