"""The order in which steps on threads finish. It follows internal/policy/journal/step_order.go."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, field

from ..._base.warnings import AttemptWarnings
from ..._context.journal import Key

_REACTION_TIME = 0.05  # It shrinks with every step, so that a replay of thousands of steps takes only seconds.
_PATIENCE = 1.0  # for an earlier step, which a deployment may have removed; it is halved whenever it runs out

_UNCERTAIN_WINNER = (
    "the step {!r} and an earlier step were replayed on threads, so a race between them may have another winner; "
    "if the function depends on which step finishes first, use mwqueue.astep with asyncio, "
    "or run the whole race inside one step"
)


@dataclass
class _Turn:
    begun: threading.Event = field(default_factory=threading.Event)  # set when the earlier turns are over
    is_awaited: bool = False
    is_over: bool = False


class StepOrder:
    """Makes replayed steps finish in the order of their entries, so that a race between them has the same winner.

    A thread does not reveal when it has noticed a step's end, or whether it uses the order at all. The steps are
    therefore separated by a pause, and an attempt that has used the pause gets a warning.
    """

    def __init__(self, steps: Iterable[Key], warnings: AttemptWarnings) -> None:
        self._warnings = warnings
        self._by_key = {key: _Turn() for key in steps}
        self._turns = list(self._by_key.values())
        self._lock = threading.Lock()
        self._next = 0  # the index of the first turn that is not over
        self._patience = _PATIENCE
        self._released = 0  # the number of concurrent steps that have finished
        self._quiet_at = 0.0  # when the function has reacted to the last of them
        self._advance()

    def take_turn(self, key: Key, is_concurrent: bool) -> None:
        """Note that a loaded step returns. A concurrent step first waits for the steps that finished before it."""
        turn = self._by_key[key]
        if is_concurrent:
            turn.is_awaited = True
            self._wait(turn)
            time.sleep(max(0.0, self._quiet_at - time.monotonic()))
        with self._lock:
            if is_concurrent:
                if self._released:
                    self._warnings.add("thread_race", _UNCERTAIN_WINNER.format(key.name))
                self._quiet_at = time.monotonic() + _REACTION_TIME / (1 + self._released // 10)
                self._released += 1
            turn.is_over = True
            self._advance()

    def _wait(self, turn: _Turn) -> None:
        while True:
            position = self._next
            if turn.begun.wait(self._patience):
                return
            with self._lock:
                if self._next == position < len(self._turns) and not self._turns[position].is_awaited:
                    self._patience = max(self._patience / 2, _REACTION_TIME)
                    self._advance(skips_uncalled=True)

    def _advance(self, skips_uncalled: bool = False) -> None:
        while self._next < len(self._turns):
            turn = self._turns[self._next]
            turn.begun.set()
            if not turn.is_over and (turn.is_awaited or not skips_uncalled):
                return
            self._next += 1
