"""The inline mode's answer to `GET /v1/tasks/ID`, with the fields that have a meaning without a cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime

from .._base.http import Document

_SPEC_FIELDS = {"run": "payload", "label": "labels"} | {
    name: name for name in ("handler", "name", "queue", "priority", "retries", "env", "key")
}


def now() -> str:
    """Return the time in the form of the API."""
    return datetime.now(UTC).isoformat()


def attempt_record(report: Document, number: int, started: str) -> Document:
    """Return the record that a master stores for a report."""
    record = {**report, "attempt": number, "started": started, "ended": now()}
    if report["outcome"] == "snoozed":
        record |= {"outcome": "failed", "error": f"snoozed for {report.get('retry_after', '0s')}"}
    return record


def describe(ref: Document, runs: Sequence[Document], running_since: str) -> Document:
    """Describe a task. `running_since` is empty unless an attempt is running."""
    request = ref.get("request", {})
    spec = {field: request[name] for name, field in _SPEC_FIELDS.items() if name in request}
    details = {"id": ref["id"], "spec": spec, "submitted": ref["submitted"], "running": bool(running_since)}
    details |= {"attempts": len(runs), "runs": list(runs)} | ({"last": runs[-1]} if runs else {})
    if "rows" in ref:
        spec["array"], details["elements"] = {"count": ref["count"]}, element_counts(ref)
    if running_since:
        current = {"attempt": len(runs) + 1, "running": True, "worker": "", "assigned": running_since}
        return details | {"state": "assigned", "phase": "running", "current": current}
    if "outcome" not in ref:
        return details | {"state": "waiting", "phase": "waiting", "display_state": "suspended"}
    if "retried_as" in ref and ref["outcome"]["state"] != "done":
        details["retried_as"] = ref["retried_as"]
    return details | {"state": ref["outcome"]["state"], "phase": ref["outcome"]["state"], "ended": ref["ended"]}


def element_counts(ref: Document) -> Document:
    """Return the number of an array's elements in each state."""
    return dict(Counter(row["state"] for row in ref["rows"]) + Counter(left=ref["count"] - len(ref["rows"])))
