"""Repeated submits that differ from the first submit only in what this package has added."""

from __future__ import annotations

import contextlib
import itertools
import json
from collections.abc import Callable, Set
from typing import Any
from urllib.parse import quote

from .._base.errors import KeyUsed, NotFound
from .._base.http import Document, Transport
from .._context.job import handlers
from .._context.monitoring import TRACE_PREFIX
from .._values.codec import encode
from .._values.released import converted_forms, equivalent_forms


def resubmit(
    http: Transport, send: Callable[[bytes], Document], body: bytes, hook_labels: Set[str], error: KeyUsed
) -> Document:
    """Send the equivalent forms of a rejected request, and raise `error` if none matches the key's task.

    The first submit can have other labels from hooks, such as a request ID, or come from an earlier release.
    The digests that releases up to 1.4.0 have stored also cover the trace labels.
    """
    request = json.loads(body)
    rejected = {encode(request)}
    is_held = False  # Other conflicts are temporary: a unique key can be released before the next form arrives.
    if "key" in request:
        with contextlib.suppress(NotFound):
            holder = _holder_id(http, request["key"])
            is_held = True
            labels = _first_labels(http.call("GET", f"/tasks/{holder}"), request, hook_labels)
            if labels != request.get("label", {}):
                request["label"] = labels
    forms = itertools.chain(equivalent_forms(request), converted_forms(request, _field_hint) if is_held else ())
    for candidate in map(encode, forms):
        if candidate not in rejected:
            with contextlib.suppress(KeyUsed):
                return send(candidate.encode())
            rejected.add(candidate)
    raise error


def is_held_by_version1(http: Transport, built: Document) -> bool:
    """Report whether a workflow of version 1, as mwqueue 1.6 submits it, holds the key of a built workflow."""
    if any("format" in step for step in built["tasks"].values()):
        return False
    try:
        holder = http.call("GET", f"/tasks/{_holder_id(http, built.get('key') or built['unique'])}")
    except NotFound:
        return False
    return "version" not in holder["spec"] and ("key" in built or "ended" not in holder)


def _holder_id(http: Transport, key: str) -> str:
    return str(http.call("GET", "/keys?key=" + quote(key, safe=""))["id"])


def _field_hint(handler: str, field: str) -> Any:
    return handlers[handler].field_hint(field) if handler in handlers else Any


def _first_labels(holder: Document, request: Document, hook_labels: Set[str]) -> dict[str, str]:
    first = holder["spec"].get("labels", {})
    own = {name: value for name, value in request.get("label", {}).items() if name not in hook_labels}
    return own | {name: value for name, value in first.items() if name in hook_labels or name.startswith(TRACE_PREFIX)}
