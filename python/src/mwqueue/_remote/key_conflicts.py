"""Repeated submits that differ from the first submit only in what this package has added."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Set
from urllib.parse import quote

from .._base.errors import KeyUsed, NotFound
from .._base.http import Document, Transport
from .._context.monitoring import TRACE_PREFIX
from .._values.codec import encode
from .._values.released import without_defaults, without_envelopes


def resubmit(
    http: Transport, send: Callable[[bytes], Document], body: bytes, hook_labels: Set[str], error: KeyUsed
) -> Document:
    """Send the equivalent forms of a rejected request, and raise `error` if none matches the key's task.

    The first submit can have other labels from hooks, such as a request ID, or come from mwqueue 1.1 or 1.2.
    The digests that releases up to 1.4.0 have stored also cover the trace labels.
    """
    request = json.loads(body)
    rejected = {encode(request)}
    if "key" not in request:
        raise error
    with contextlib.suppress(NotFound):
        labels = _first_labels(http, request, hook_labels)
        if labels != request.get("label", {}):
            request["label"] = labels
    for candidate in map(encode, [request, without_defaults(request), without_envelopes(request)]):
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
        holder = _holder(http, built.get("key") or built["unique"])
    except NotFound:
        return False
    return "version" not in holder["spec"] and ("key" in built or "ended" not in holder)


def _holder(http: Transport, key: str) -> Document:
    ref = http.call("GET", "/keys?key=" + quote(key, safe=""))
    holder: Document = http.call("GET", f"/tasks/{ref['id']}")
    return holder


def _first_labels(http: Transport, request: Document, hook_labels: Set[str]) -> dict[str, str]:
    first = _holder(http, request["key"])["spec"].get("labels", {})
    own = {name: value for name, value in request.get("label", {}).items() if name not in hook_labels}
    return own | {name: value for name, value in first.items() if name in hook_labels or name.startswith(TRACE_PREFIX)}
