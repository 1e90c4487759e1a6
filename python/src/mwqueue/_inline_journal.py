"""A task's journal and mailbox in memory, for the inline mode. Time passes only in `wake`."""

from __future__ import annotations

import threading
from collections import defaultdict, deque
from concurrent.futures import Future

from ._errors import APIError
from ._http import Document
from ._journal import new_future


class InlineJournal:
    """Responds to the journal routes as a master does."""

    def __init__(self, at_most_once: bool) -> None:
        self._at_most_once = at_most_once
        self._lock = threading.Lock()
        self._unread: defaultdict[str, deque[str]] = defaultdict(deque)  # by topic
        self._sent: dict[tuple[str, str], str] = {}  # by topic and idempotency key
        self.entries: dict[str, Document] = {}  # by the value of "awaits"
        self.waiting = False  # the last attempt was suspended

    def exchange(self, route: str, body: Document) -> Future[Document]:
        """Handle a request of the running attempt."""
        reply = new_future()
        with self._lock:
            if route == "entries":
                reply.set_result(self._record(body))
            else:
                reply.set_result({"entries": list(self.entries.values()), "waiting": self.waiting})
        return reply

    def _record(self, body: Document) -> Document:
        if self._at_most_once and body["kind"] != "step":
            return {"refused": f"an at-most-once task cannot {body['kind']}, because it would run again"}
        awaits = "{kind}:{name}#{n}".format_map(body)
        entry = self.entries.setdefault(awaits, {**body, "done": False})
        if body["kind"] == "step":
            if not entry["done"]:
                self.entries[awaits] = {**body, "done": not body.get("failed")}
            return self.entries[awaits]
        if not entry["done"] and self.has_message_for(awaits):
            entry |= {"done": True, "value": self._unread[entry["name"]].popleft()}
        elif not entry["done"] and entry.get("seconds") == 0:
            self.wake(awaits)
        return entry if entry["done"] else {**entry, "awaits": awaits}

    def has_message_for(self, awaits: str) -> bool:
        """Report whether an unread message ends a wait."""
        entry = self.entries[awaits]
        return entry["kind"] == "receive" and bool(self._unread[entry["name"]])

    def wake(self, awaits: str) -> None:
        """End a sleep, or time out a receive."""
        self.entries[awaits] |= {"done": True, "timed_out": self.entries[awaits]["kind"] == "receive"}

    def is_duplicate(self, message: Document) -> bool:
        """Report whether the message was already sent with its idempotency key."""
        first = self._sent.get((message["topic"], message["key"]))
        if first not in (None, message["value"]):
            raise APIError(f"the key {message['key']!r} belongs to a different message", "journal_refused", 422)
        return first is not None

    def add(self, message: Document) -> None:
        """Queue a message."""
        self._sent[message["topic"], message["key"]] = message["value"]
        self._unread[message["topic"]].append(message["value"])
