"""Finds the entries that a replay has missed. internal/policy/journal/paced_replay.go explains the verdicts."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable

from ..._base.http import Document
from ..._context.journal import Key
from .step_order import HOLD_SLACK, StepOrder, Turn

_PACED = "mw: replay at the recorded speed"
_CHANGED = "mw: replay with changed code"

EFFECTS = ("step", "child", "send")
"""The kinds of calls that are not waits."""


def is_verdict(entry: Document) -> bool:
    return entry["kind"] == "step" and entry["name"] in (_PACED, _CHANGED)


class PathCheck:
    """Applies the stored verdicts to the order. The caller serializes the calls."""

    def __init__(self, loaded: Iterable[Document], order: StepOrder) -> None:
        self._verdicts = Counter[str]()
        self._paced: dict[str, bool] = {}  # whether the steps before a missed entry are paced
        self._unchecked: list[Turn] = []  # the turns that no verdict of changed code covers
        self.is_off = False
        """Whether the function has received a new outcome, so that it may take any path."""
        for entry in loaded:
            if is_verdict(entry):
                self._verdicts[entry["name"]] += 1
                self._paced[entry["value"]] = entry["name"] == _PACED
                if entry["name"] == _CHANGED:
                    self._unchecked.clear()
            elif (turn := order.by_key.get(str(Key.of(entry)))) and turn.entry:
                self._unchecked.append(turn)
        is_paced, next_end = False, math.inf
        for turn in reversed(order.turns if self._paced else ()):
            kind, ended = turn.entry["kind"], turn.entry.get("ended", 0)
            is_same_attempt = kind in EFFECTS and ended <= next_end + HOLD_SLACK  # No timer outlasts its attempt.
            is_paced, next_end = self._paced.get(turn.key) or (is_paced and is_same_attempt), ended or next_end
            turn.is_paced = is_paced and kind == "step"

    def missed(self) -> str:
        """Return the first uncalled entry that follows a called, concurrent step of the same attempt, or ""."""
        if self.is_off:
            return ""
        may_have_raced = False
        for turn in self._unchecked:
            if may_have_raced and not turn.caller:
                return turn.key
            if turn.entry["kind"] not in EFFECTS:
                may_have_raced = False
            elif turn.is_concurrent and turn.entry["kind"] == "step":
                may_have_raced = True
        if all(turn.caller for turn in self._unchecked):
            self._unchecked.clear()
        return ""

    def verdict(self, missed: str) -> Key:
        """Return the key under which to record a missed entry."""
        name = _CHANGED if self._paced.get(missed) else _PACED
        return Key("step", name, self._verdicts[name] + 1)
