"""The part of the retry policy that makes a repeated request safe; see docs/guides/http-api.md."""

from __future__ import annotations

import math
import os

from .errors import APIError, Unavailable

_MAX_LIFETIME = 24 * 3600


class Call:
    """The state that the requests of one call share. They are all sent within `lifetime` seconds."""

    def __init__(self, method: str, path: str, lifetime: float) -> None:
        self._method, self._path, self._lifetime = method, path, lifetime
        self._id = os.urandom(16).hex() if method == "POST" else ""
        self._is_in_doubt = False

    def headers(self) -> str:
        """Return the header lines of the next request."""
        if not self._id:
            return ""
        return f"Mw-Call: {self._id}\r\nMw-Retry-For: {math.ceil(min(self._lifetime, _MAX_LIFETIME))}\r\n"

    def record(self, may_have_effect: bool) -> None:
        """Note an interrupted request."""
        self._is_in_doubt |= may_have_effect

    def check_refusal(self, error: APIError) -> None:
        """Raise the call's error, unless the refusal shows that an earlier request has succeeded."""
        is_gone = error.status == 404 and error.code not in ("", "no_route")
        if self._is_in_doubt and self._method == "DELETE" and is_gone:
            return
        if error.code == "unresolved":
            cause = "a master failed during the call; check the task before you repeat it"
            raise Unavailable(f"the outcome of {self._method} /v1{self._path} is unknown: {cause}") from None
        raise error
