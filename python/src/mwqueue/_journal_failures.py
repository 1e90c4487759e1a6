"""An attempt's failed steps. The rules match internal/policy/journal/failures.go."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from ._http import Document


class FailedStep(NamedTuple):
    name: str
    n: int
    error: BaseException
    text: str  # the stored form of the error
    at: int

    def request(self) -> Document:
        return {"kind": "step", "name": self.name, "n": self.n, "failed": True, "error": self.text}


class Trail:
    """Records failures, including replayed failures, and later progress. Its clock counts the calls that have begun."""

    def __init__(self) -> None:
        self.calls = self._last_step = self._last_wait = 0
        self.failures: list[FailedStep] = []
        self._succeeded = Counter[str]()  # the highest successful call of each step name

    def complete(self, entry: Document) -> None:
        """Note an entry that is done."""
        if entry["kind"] == "step":
            self._last_step = self.calls
            self._succeeded[entry["name"]] = max(entry["n"], self._succeeded[entry["name"]])
        else:
            self._last_wait = self.calls
            if entry["kind"] == "receive" and not entry.get("timed_out"):
                self._last_step = self.calls  # A message is progress too.

    def causes(self, error: BaseException) -> list[FailedStep]:
        """Return the steps that must run again after the task has raised an exception."""
        failures = [each for each in self.failures if each.n >= self._succeeded[each.name]]
        if not failures:
            return []
        chain, last = _chain_of(error), failures[-1].at
        named = max((each.at for each in failures if id(each.error) in chain), default=None)
        since = max(self._last_step, self._last_wait)  # No stored progress depends on later failures.
        if named is None and last >= self._last_step and isinstance(error, Exception | SystemExit):
            named = last  # A retry loop has given up after its last sleep.
        return [each for each in failures if each.at == named or each.at >= since]


def _chain_of(error: BaseException) -> set[int]:
    """Return the identities of an exception and of all exceptions that it wraps."""
    seen: set[int] = set()
    unread: list[BaseException | None] = [error]
    while unread:
        if (each := unread.pop()) is not None and id(each) not in seen:
            seen.add(id(each))
            unread.append(each.__cause__)  # An unrelated error in an except block has only a __context__.
            if isinstance(each, BaseExceptionGroup):
                unread += each.exceptions
    return seen
