"""Reading a task's stream across failures of masters and connections."""

from __future__ import annotations

from collections.abc import Generator
from urllib.parse import quote

from .._base.http import Abort, Backoff, Document, Interrupted, Transport


def read_stream(http: Transport, task_id: str, cursor: str, abort: Abort) -> Generator[Document, None, None]:
    """Yield the items after a cursor, until the task finishes or `abort` is set."""
    backoff = Backoff(http)
    while not abort.is_set:
        query, is_open = f"?after={quote(cursor, safe='')}" if cursor else "", False
        try:
            with http.open("GET", f"/tasks/{task_id}/stream{query}", None, backoff.stream_timeout(), abort) as response:
                is_open = True
                for item in response.events():
                    backoff.reset()
                    if item is not None:
                        cursor = item["cursor"]
                        yield item
            return
        except Interrupted as error:
            if not abort.is_set:
                # The time that it takes to notice a silent connection must not use up the time for retries.
                backoff.pause(Interrupted(str(error)) if is_open else error)
