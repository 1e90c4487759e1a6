"""Tells a master's responses from those of a proxy in front of it. See docs/guides/http-api.md#proxies."""

from __future__ import annotations

import re

_TASK, _WORKER = r"/tasks/task-\d+", r"/remote-workers/[^/]+"

# These tables cover the routes whose responses a worker acts on, or a durable function records.
_NO_CONTENT = re.compile(rf"POST {_TASK}/(messages|cancel|release)|POST {_WORKER}/expire|DELETE {_WORKER}")
_RAW_CONTENT = re.compile(rf"GET {_TASK}/(result|payload|output)")
_ORIGIN = re.compile(rf"POST {_WORKER}/origin")
_FIELDS = {  # A master's response has at least one of its route's fields.
    re.compile(rf"POST {_WORKER}/fetch"): {"jobs"},
    re.compile(rf"POST {_WORKER}/reports"): {"stale"},
    re.compile(rf"POST {_WORKER}/heartbeat"): {"draining"},
    re.compile(rf"POST {_WORKER}/entries"): {"done"},
    re.compile(rf"POST {_WORKER}/journal"): {"entries"},
    _ORIGIN: {"origin", "waiting", "declared", "legacy"},
    re.compile("POST /remote-workers"): {"instance"},
    re.compile("POST /(tasks|workflows)"): {"id", "tasks"},
    re.compile(rf"GET /keys|GET {_TASK}|POST {_TASK}/cancel-requests"): {"id"},
    re.compile(rf"GET {_TASK}/outcome"): {"state"},
    re.compile(rf"GET {_TASK}/steps"): {"steps"},
    re.compile(rf"GET {_TASK}/retries"): {"decider"},
    re.compile(rf"GET {_TASK}/retries/elements"): {"array"},
    re.compile(rf"POST {_TASK}/elements/lookup"): {"elements"},
}


def is_own_problem(problem: object) -> bool:
    """Report whether a master has written an error's document."""
    return isinstance(problem, dict) and str(problem.get("type")).startswith("urn:mw:problem:")


def is_own_head(route: str, status: int, media_type: bytes) -> bool:
    """Report whether a successful response can be a master's. `route` is the method and the path, without a query."""
    if _NO_CONTENT.fullmatch(route):
        return status == 204
    if _RAW_CONTENT.fullmatch(route):
        return media_type == b"application/octet-stream"
    return media_type != b"text/html"


def has_known_fields(route: str) -> bool:
    """Report whether `is_own_document` can recognize a route's response."""
    return bool(_fields_of(route))


def is_own_document(route: str, document: object) -> bool:
    """Like `is_own_head`, for a JSON body."""
    if document == {} and _ORIGIN.fullmatch(route):  # The task has no journal.
        return True
    return isinstance(document, dict) and not _fields_of(route).isdisjoint(document)


def _fields_of(route: str) -> set[str]:
    return next((fields for pattern, fields in _FIELDS.items() if pattern.fullmatch(route)), set())


def is_own_frame(frame: object) -> bool:
    """Like `is_own_head`, for a line of a stream."""
    return isinstance(frame, dict) and ("error" not in frame or is_own_problem(frame["error"]))
