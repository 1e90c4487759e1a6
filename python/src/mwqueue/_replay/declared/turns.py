"""Records the order of an attempt's calls and outcomes, and enforces the order of the earlier attempts."""

from __future__ import annotations

import contextlib
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from typing import NamedTuple

from ..._base.http import Document
from ..._context.journal import Key
from .callers import Caller, current_runner, is_working
from .matching import is_settled
from .overlap import OverlapRecorder
from .paced_replay import EFFECTS, PathCheck, is_verdict
from .step_order import PATIENCE, StepOrder

_POLL = 0.1  # how often the waiting calls check whether the attempt has ended
_MAX_CANCELLED_PACE = 20.0  # A cancelled task's compensation must fit into its grace period.

# The library stores these entries for itself, so the function does not call them.
_OWN_ENTRY = re.compile(r"step:(cancelled:|discard) .* \([0-9a-f]{8}\)#1|select:any child#\d+|continue:.*")


class Verdict(NamedTuple):
    key: Key
    missed: str


class Turns:
    """Is safe to use from threads."""

    def __init__(self, loaded: Sequence[Document], has_ended: Callable[[], bool], is_cancelling: bool = False) -> None:
        calls = [each for each in loaded if not is_verdict(each) and not _OWN_ENTRY.fullmatch(str(Key.of(each)))]
        self._has_ended = has_ended
        self._changed = threading.Condition()  # protects the fields below
        self._order = StepOrder(filter(is_settled, calls), time.monotonic())
        if is_cancelling:
            self._order.pace_ends = self._order.began + _MAX_CANCELLED_PACE
        self._known = {str(Key.of(entry)) for entry in calls} | self._order.by_key.keys()
        self._path = PathCheck(loaded, self._order)
        self._overlaps = OverlapRecorder()
        self._is_in_pool = False  # Several threads or tasks have made new calls, so those calls reveal nothing.
        self._is_delivering = False
        self.function = current_runner()
        """The thread or task that runs the function."""

    def elapsed(self) -> float:
        """Return the seconds since the start of the function."""
        return time.monotonic() - self._order.began

    def caller(self) -> Caller:
        return Caller(runner := current_runner(), runner is not self.function)

    def is_new(self, key: Key) -> bool:
        """Report whether the journal has no trace of a call."""
        return str(key) not in self._known

    @contextlib.contextmanager
    def calling(self, key: Key) -> Iterator[None]:
        """Surround a call."""
        with self._changed:
            turn = self._order.turn_of(str(key))
            runs = key.kind in EFFECTS and not turn.entry
            self._order.call(turn, self.caller(), time.monotonic())
            self._overlaps.start(key, runs, self.elapsed())
            self._changed.notify()
        try:
            yield
        finally:
            with self._changed:
                turn.has_returned = True
                self._path.is_off |= runs and turn.is_over
                self._order.end(turn)
                self._overlaps.end(key)
                self._changed.notify()

    def note_backoff(self, key: Key) -> None:
        with self._changed:
            self._overlaps.running[key].is_retried = True

    def overlap_fields(self, key: Key) -> Document:
        """Return the further fields of the request that stores a call's outcome."""
        with self._changed:
            return self._overlaps.fields(key, self.elapsed())

    def arrive(self, key: Key) -> Future[Document] | None:
        """Note that a call has its outcome. If the result is a future, the call must wait for it."""
        with self._changed:
            released = self._order.arrive(self._order.turn_of(str(key)), time.monotonic())
            if released and not self._is_delivering:
                self._is_delivering = True
                threading.Thread(target=self._deliver, name="mwqueue-replay", daemon=True).start()
            self._changed.notify()
            return released

    def _deliver(self) -> None:
        """Release the waiting calls. The first of them starts the thread, and it ends with the last."""
        order = self._order
        with self._changed:
            while True:
                if self._has_ended():
                    order.release_all()
                if not (decision := order.advance(now := time.monotonic())):
                    self._is_delivering = False
                    return
                due, is_watched = decision
                if is_watched and not self._is_reacting():
                    order.note_idle(now)
                else:
                    pause = max(now - order.delivered, 0.001) if is_watched else _POLL
                    self._changed.wait(min(due - now, pause, _POLL))

    def _is_reacting(self) -> bool:
        last = self._order.reacting
        assert last and last.caller
        return not last.has_returned or is_working(last.caller.runner) or is_working(self.function)

    def judge_path(self) -> Verdict | bool:
        """Return a verdict if the replay has missed an entry, or whether other calls may yet reach that entry."""
        is_background = self.caller().is_background
        with self._changed:
            if self._has_ended() or (is_background and self._is_in_pool) or not (missed := self._path.missed()):
                return False
            if time.monotonic() - self._order.progress < PATIENCE:
                return True
            if is_background and len(self._overlaps.running) > 1:
                self._is_in_pool = True
                return False
            return Verdict(self._path.verdict(missed), missed)
