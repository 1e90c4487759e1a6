"""Decides when a replay may deliver each outcome. It follows internal/policy/journal/step_order.go."""

from __future__ import annotations

import bisect
import math
from collections.abc import Iterable
from concurrent.futures import Future
from dataclasses import dataclass, field
from datetime import datetime

from ..._base.http import Document
from ..._context.journal import Key, new_future
from .callers import Caller

PATIENCE = 0.5
"""How long a replay may stand still before it considers that a call will not come."""

HOLD_SLACK = 1.0
"""How much later than in the recorded attempt a replay may make a call."""

_PROMPTNESS = 0.1  # Within this time, a call has followed another call without waiting for anything.
_REACTION_TIME = 0.05  # It shrinks with every pause, so that a replay of thousands of steps takes only seconds.
_MIN_REACTION_TIME = 0.005
_CLOCK_STEP = 0.001  # the resolution of the servers' times
_MAX_WATCHED = 32  # The reactions to this many outcomes of a fan-out are watched. They decide its races.
_WATCH_BUDGET = 10.0  # limits the total wait for watched reactions, because a thread that polls always looks busy


@dataclass(eq=False)
class Turn:
    """The delivery of one call's outcome."""

    key: str
    entry: Document = field(default_factory=dict)  # empty unless the outcome is stored
    position: int = 0
    awaits: list[str] = field(default_factory=list)  # the calls that started before the outcome
    stored_at: float = math.inf  # in server time
    started: float = math.inf  # when the call first started, in server time
    is_paced: bool = False  # The outcome takes as long as it did in the recorded attempt.
    called_at: float = 0.0
    caller: Caller | None = None
    is_concurrent: bool = False
    is_over: bool = False
    has_returned: bool = False

    @property
    def duration(self) -> float:
        """The recorded time from the call to its outcome."""
        return float(max(self.entry.get("took", 0), self.entry.get("ended", 0) - self.entry.get("began", 0)))

    def follows(self, other: Turn) -> bool:
        """Report whether the call first started after another call's outcome was stored, so that they did not race."""
        if other is self or self.key in other.entry.get("during", ()):
            return False
        return other.stored_at < self.started + _CLOCK_STEP


class StepOrder:
    """Holds no clock. The caller serializes the calls."""

    def __init__(self, settled: Iterable[Document], now: float) -> None:
        self.began = now
        self.progress = now  # the last call or delivery
        self.turns: list[Turn] = []  # the stored outcomes in their order, and then the new outcomes that had to wait
        self.by_key = dict[str, Turn]()
        self.reacting: Turn | None = None  # the last delivered outcome, until the function has reacted to it
        self.delivered = now
        self._next = 0  # the index of the first turn that is not over
        self._waiting: dict[Turn, Future[Document]] = {}
        self._patience = PATIENCE  # It is halved whenever an outcome leaves its order.
        self._is_idle = False  # The receiver of `reacting` has passed the outcome on.
        self._pauses = 0  # in the whole replay
        self._burst = 0  # the deliveries since the function's last sequential call
        self._watch_time = 0.0  # the used part of the budget
        self._watch_start: float | None = None  # when the last decision has begun to watch a reaction
        self.pace_ends = math.inf
        """No paced outcome waits beyond this time."""
        for entry in settled:
            self._add(entry)

    def _add(self, entry: Document) -> None:
        key = str(Key.of(entry))
        turn = self.turn_of(key)
        turn.entry, turn.position = entry, len(self.turns)
        turn.stored_at = datetime.fromisoformat(entry["at"]).timestamp()
        turn.awaits += filter(None, [entry.get("after")])
        self.turns.append(turn)
        started = turn.stored_at - turn.duration
        turn.started = min(turn.started, started)
        for older in map(self.turn_of, entry.get("during", ())):
            older.awaits.append(key)
            older.started = min(older.started, started)

    def turn_of(self, key: str) -> Turn:
        if key not in self.by_key:
            self.by_key[key] = Turn(key)
        return self.by_key[key]

    def call(self, turn: Turn, caller: Caller, now: float) -> None:
        """Note that the function makes a call."""
        turn.called_at, turn.caller, self.progress = now, caller, now
        turn.is_concurrent = bool(caller.is_background or turn.awaits or turn.entry.get("during") or self._waiting)
        if not turn.is_concurrent:
            self._burst, self._patience = 0, max(self._patience, _REACTION_TIME)
        if self.reacting and self.reacting.caller == caller:
            self.reacting = None

    def note_idle(self, now: float) -> None:
        """Note that the receiver of the last outcome has passed it on. A thread that it has woken still needs time."""
        self._is_idle, self.delivered = True, now

    def arrive(self, turn: Turn, now: float) -> Future[Document] | None:
        """Note that a call has its outcome. If the result is a future, the call must wait for it."""
        if turn in self._waiting:  # Several branches can wait for one task.
            return self._waiting[turn]
        has_pause = self.reacting and now < self.delivered + _REACTION_TIME
        is_last = not turn.entry and self._next == len(self.turns) and self._has_made_all(turn) and not has_pause
        if turn.is_over or ((is_last or not turn.is_concurrent) and not turn.is_paced):
            self._deliver(turn, now)
            return None
        if not turn.entry:
            turn.position = len(self.turns)
            self.turns.append(turn)
        released = self._waiting[turn] = new_future()
        return released

    def advance(self, now: float) -> tuple[float, bool] | None:
        """Deliver the outcomes that are due.

        If calls are still waiting, return the time of the next decision, and whether `note_idle` would change it.
        """
        if self._watch_start is not None:
            self._watch_time, self._watch_start = self._watch_time + now - self._watch_start, None
        while self._waiting:
            head = self.turns[self._next]
            if head in self._waiting and self._has_made_all(head):
                due, is_watched = self._due_time(head, now)
                if now < due:
                    self._watch_start = now if is_watched else None
                    return due, is_watched
                self._pauses += bool(self.reacting)
                self._burst += 1
                self._deliver(head, now)
            elif head.caller and head not in self._waiting:  # The call is fetching its value.
                return now + PATIENCE, False
            elif now < (due := self._unblock(head, now)):
                return due, False
        return None

    def _has_made_all(self, turn: Turn) -> bool:
        while turn.awaits and self._is_called(turn.awaits[-1]):
            turn.awaits.pop()
        return not turn.awaits

    def _is_called(self, key: str) -> bool:
        return key in self.by_key and bool(self.by_key[key].caller)

    def _due_time(self, turn: Turn, now: float) -> tuple[float, bool]:
        """Return when the function has had its time to react to the previous outcome, and whether it is watched.

        The time is at most what the recorded attempt had, or else a replay would miss deadlines that the attempt met.
        """
        due, last = -math.inf, self.reacting
        if turn.is_paced:  # A timer that has won by microseconds must win again.
            due = min(turn.called_at + turn.duration + _REACTION_TIME * turn.is_concurrent, self.pace_ends)
        if not last or not last.caller:
            return due, False
        pause = _REACTION_TIME / (1 + self._pauses // 10)
        gap = min(turn.stored_at - last.stored_at, turn.called_at + turn.duration - self.delivered)
        # A thread that waits for a lock looks busy, but steps behind one lock do not overlap.
        may_race = "ended" in turn.entry or not turn.follows(last)
        if may_race and not self._is_idle and self._burst < _MAX_WATCHED:
            budget_ends = now + _WATCH_BUDGET - self._watch_time
            return max(due, self.delivered + pause, min(self.delivered + gap, budget_ends)), True
        if last.caller.is_task:  # The event loop's scheduler gives the function its time.
            return due, False
        return max(due, self.delivered + min(pause, max(gap, _MIN_REACTION_TIME))), False

    def _unblock(self, head: Turn, now: float) -> float:
        """Return the time of the next decision about a missing call, or remove an obstacle.

        A timer may yet cause the call. It never comes if a deployment has removed it, or if the waiting steps fill a
        pool that has taken its items in another order.
        """
        if now < (due := self.progress + self._patience):
            return due
        waiting = sorted(self._waiting, key=lambda turn: turn.position)
        first, early = waiting[0], next((turn for turn in waiting if turn.follows(head)), None)
        if first is early:
            while not (turn := self.turns[self._next]).caller and first.follows(turn):
                self.end(turn)
        elif early:
            self._deliver(early, now)
        elif now < (due := self._hold_limit(first)):
            return due
        else:
            first.awaits.clear()
            for turn in self.turns[self._next : first.position]:
                self.end(turn)
        self._patience /= 2
        return now

    def _hold_limit(self, turn: Turn) -> float:
        """Return the time by which the recorded attempt had made the calls that an outcome is waiting for."""
        missing = self.turns[self._next : turn.position]
        missing += [self.turn_of(key) for key in turn.awaits if not self._is_called(key)]
        began = turn.entry.get("began", 0) if "ended" in turn.entry else turn.called_at - self.began
        limit = turn.called_at
        for call in missing:
            if call.entry and self._is_reaction(call):
                continue
            if "ended" in call.entry:
                at = call.entry.get("began", 0)
            else:
                at, limit = turn.entry.get("ended", 0), max(limit, turn.called_at + turn.duration)
            if at - began > _PROMPTNESS:  # The timer may be older than the step.
                limit = max(limit, turn.called_at + at - began, self.began + at)
        if limit == turn.called_at:  # Only a very short timer can be pending. A smaller pool gets here for many items.
            return limit + 2 * max(self._patience, _PROMPTNESS)
        return limit + HOLD_SLACK

    def _is_reaction(self, call: Turn) -> bool:
        """Report whether a stored call promptly followed a concurrent step's outcome, as in a pool."""
        first = bisect.bisect_left(self.turns, call.started - _PROMPTNESS, 0, call.position, key=lambda t: t.stored_at)
        earlier = (self.turns[index] for index in range(first, call.position))
        return any(turn.entry["kind"] == "step" and "ended" in turn.entry and call.follows(turn) for turn in earlier)

    def _deliver(self, turn: Turn, now: float) -> None:
        self.end(turn)
        self.progress, self.delivered, self._is_idle = now, now, False
        self.reacting = turn if turn.entry and turn.is_concurrent else None

    def end(self, turn: Turn) -> None:
        """Take a turn out of the order, and release its call."""
        if released := self._waiting.pop(turn, None):
            released.set_result({})
        turn.is_over = True
        while self._next < len(self.turns) and self.turns[self._next].is_over:
            self._next += 1

    def release_all(self) -> None:
        """Release the waiting calls of an attempt that has ended."""
        for turn in list(self._waiting):
            self.end(turn)
