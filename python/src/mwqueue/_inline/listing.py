"""The inline mode's answer to `GET /v1/tasks`."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from .._base.errors import APIError
from .._base.http import Document
from .._remote.listing import Pager, TaskFilter

_UNFINISHED = ("waiting", "held", "assigned", "running", "cancelling", "unreadable")
_STATES = (*_UNFINISHED, "done", "failed", "timed_out", "cancelled", "expired", "skipped", "lost", "dead", "retried")


def inline_pager(tasks: Iterable[Document], wanted: TaskFilter) -> Pager:
    """Return a pager with one page, which holds the matching tasks."""
    for state in wanted.states:
        if state not in _STATES:
            raise APIError(f'unknown state "{state}": want {", ".join(_STATES)}', "invalid", 400)
    page = [task for task in tasks if _matches(task, wanted)]
    return lambda cursor, size: (page, "")


def _matches(task: Document, wanted: TaskFilter) -> bool:
    at = datetime.fromisoformat(task.get("ended") or task["submitted"])
    states = {"retried"} if "retried_as" in task else {task["state"], task["phase"]}
    return (
        task["spec"].get("handler") == wanted.handler
        and (not wanted.states or not states.isdisjoint(wanted.states))
        and wanted.labels.items() <= task["spec"].get("labels", {}).items()
        and (wanted.since is None or wanted.since <= at)
        and (wanted.until is None or at < wanted.until)
    )
