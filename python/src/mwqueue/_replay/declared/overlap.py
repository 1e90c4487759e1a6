"""Records which calls of an attempt overlap. It follows internal/policy/journal/overlap.go."""

from __future__ import annotations

import itertools
from dataclasses import dataclass

from ..._base.http import Document
from ..._context.journal import Key

# These limits keep the field `during` from filling the journal of a large fan-out.
_MAX_DURING = 8
_MAX_DURING_BYTES = 256


@dataclass
class _RunningCall:
    began: float
    during: list[str]
    is_retried: bool = False


class OverlapRecorder:
    """Times count from the start of the function. The caller serializes the calls."""

    def __init__(self) -> None:
        self._latest: Key | None = None  # the last call that has started
        self._unfinished: dict[Key, str] = {}  # the texts of the running steps' keys, oldest first
        self.running: dict[Key, _RunningCall] = {}

    def start(self, key: Key, runs: bool, now: float) -> None:
        """Note a call. Only a call without a stored outcome runs."""
        self._latest = key
        if not runs:
            return
        oldest = list(itertools.islice(self._unfinished.values(), _MAX_DURING))
        sizes = itertools.accumulate(len(text.encode()) for text in oldest)
        during = [text for text, size in zip(oldest, sizes, strict=True) if size <= _MAX_DURING_BYTES]
        self.running[key] = _RunningCall(now, during)
        if key.kind == "step":
            self._unfinished[key] = str(key)

    def fields(self, key: Key, now: float) -> Document:
        """Return the further fields of the request that stores a call's outcome."""
        if not (call := self.running.get(key)):
            return {}
        fields: Document = {"during": call.during} if call.during else {}
        if key.kind == "step" and self._latest != key:
            fields["after"] = str(self._latest)
        if fields or call.is_retried:
            fields |= {"began": round(call.began, 6), "ended": round(now + 1e-6, 6)}
        return fields

    def end(self, key: Key) -> None:
        """Note that the function has received a call's outcome or error."""
        self.running.pop(key, None)
        self._unfinished.pop(key, None)
