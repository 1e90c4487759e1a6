"""The state that a function publishes. It follows internal/policy/journal/published_state.go."""

from __future__ import annotations

import threading
from collections.abc import Callable

from ..._context.journal import Key

STATE_KEY = Key("state", "latest", 1)
MAX_STATE = 64 << 10


class Publisher:
    """Holds back the states that a replay publishes again, so that readers never see an older state.

    `store` blocks even in an async function, so that the states keep their order.
    """

    def __init__(self, store: Callable[[str], object], is_replay: bool) -> None:
        self._store, self._is_replay = store, is_replay
        self._lock = threading.Lock()
        self._held: str | None = None

    def publish(self, text: str) -> None:
        with self._lock:
            if self._is_replay:
                self._held = text
            else:
                self._store(text)

    def end_replay(self) -> None:
        """Store the last state of the replay. Every call without a stored outcome must do this first."""
        with self._lock:
            held, self._held, self._is_replay = self._held, None, False
            if held is not None:
                self._store(held)
