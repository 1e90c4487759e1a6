"""Listing the tasks of a handler."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from .._base.http import Transport

if TYPE_CHECKING:
    from .._base import wire


def list_tasks(http: Transport, handler: str, states: Sequence[str], parent: str | None) -> dict[str, bool]:
    """Return the IDs of a handler's tasks, newest first. Each ID maps to whether the task is an array."""
    query = [("brief", "true"), ("handler", handler), *(("state", state) for state in states)]
    if parent is not None:
        query.append(("parent", parent))
    token = http.call("GET", "/whoami")
    if token["role"] == "user" and token.get("owner"):  # The results of other owners are hidden.
        query.append(("owner", token["owner"]))
    found: dict[str, bool] = {}
    for frame in http.stream("GET", "/tasks/all?" + urlencode(query)):
        if "restart" in frame:
            found.clear()
        elif "item" in frame:
            task: wire.OpsTask = frame["item"]
            found[task["id"]] = "array" in task["spec"] or "elements" in task
    return found
