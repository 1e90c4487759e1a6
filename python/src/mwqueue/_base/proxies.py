"""Tells a master's responses from those of a proxy. The Go client describes the rule in master_version.go."""

from __future__ import annotations

import contextlib
import json

from .http_messages import RawResponse

OUTAGE_STATUSES = (502, 503, 504)
_POLICY_OF_160 = b"default-src 'none'; sandbox"


def is_marked(response: RawResponse) -> bool:
    """Report whether a response has the header with which masters mark their responses."""
    return b"mw-master" in response.headers


def has_policy_of_160(response: RawResponse) -> bool:
    """Report whether a response has the policy by which a master of 1.6.0 is recognized."""
    return _POLICY_OF_160 in map(bytes.strip, response.headers.get(b"content-security-policy", b"").split(b","))


def is_sign_in_page(body: bytes) -> bool:
    """Report whether a body has the form of a master's response to the version check."""
    with contextlib.suppress(ValueError):
        return isinstance(page := json.loads(body), dict) and page.keys() <= {"url"}
    return False


def is_refusal(status: int) -> bool:
    """Report whether a status means that a server does not serve a request, as at a wrong URL."""
    return 300 <= status < 500 and status not in (408, 429)


def describe(status: int) -> str:
    """Describe a response that no master has sent."""
    return f"a response with HTTP status {status} is not from mw, because it lacks the header Mw-Master"
