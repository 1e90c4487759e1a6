"""Tells a master's responses from those of a proxy in front of it. See docs/guides/http-api.md#proxies.

The Go and TypeScript libraries apply the same rule with tables from the same generator.
A `route` is a request's method and its path below /v1, without a query.
"""

from __future__ import annotations

import functools
import re

from .successes import SUCCESSES


def is_own_problem(problem: object) -> bool:
    """Report whether a master has written an error's document."""
    return isinstance(problem, dict) and str(problem.get("type")).startswith("urn:mw:problem:")


def is_own_head(route: str, status: int, media_type: bytes) -> bool:
    """Report whether a response with a status below 300 can be a master's."""
    kind, names = _success_of(route)
    if kind == "noContent":
        return status == 204
    if kind == "mediaType":
        return media_type.decode("latin-1") in names
    return media_type != b"text/html"


def has_known_fields(route: str) -> bool:
    """Report whether `is_own_document` can recognize a route's response."""
    return _success_of(route)[0] in ("requiredFields", "optionalFields")


def is_own_document(route: str, document: object) -> bool:
    """Like `is_own_head`, for a JSON body. One field is enough, because other releases may lack the others."""
    kind, names = _success_of(route)
    if document == {}:
        return kind == "optionalFields"
    return isinstance(document, dict) and any(name in document for name in names)


def is_own_frame(frame: object) -> bool:
    """Like `is_own_head`, for a line of a stream."""
    if not isinstance(frame, dict):
        return False
    return is_own_problem(frame["error"]) if "error" in frame else "item" in frame or "end" in frame


def _success_of(route: str) -> tuple[str, list[str]]:
    """Return the form of a route's success. The kind is empty for an unknown route, which `Client.request` can call."""
    match = _patterns().fullmatch(route)
    return SUCCESSES[match.lastindex - 1][1:] if match and match.lastindex else ("", [])


@functools.cache
def _patterns() -> re.Pattern[str]:
    return re.compile("|".join(f"{pattern}()" for pattern, _, _ in SUCCESSES))
