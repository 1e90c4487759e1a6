"""The filters of a listing, and its pages over HTTP."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from .._base.durations import is_duration_text, seconds
from .._base.http import Document, Transport

if TYPE_CHECKING:
    from .._base import wire

Time = datetime | timedelta | str

Pager = Callable[[str, int], tuple[list[Document], str]]
"""A function from a cursor and a size to a page of `wire.OpsTask`, and to the next cursor unless the page is the last.

The first cursor is empty.
"""


@dataclass(frozen=True)
class TaskFilter:
    """Selects tasks. Its times are absolute, so that they do not move between pages."""

    handler: str
    states: Sequence[str]
    parent: str | None
    labels: Mapping[str, str]
    since: datetime | None
    until: datetime | None


def parse_labels(labels: Mapping[str, str] | None) -> dict[str, str]:
    """Check the argument `labels` of a listing, and return a copy."""
    if labels is None:
        return {}
    if not isinstance(labels, Mapping) or not all(isinstance(text, str) for pair in labels.items() for text in pair):
        raise TypeError(f'labels must be a mapping of texts such as {{"tenant": "acme"}}, not {labels!r}')
    for name in labels:
        if not name or "=" in name:
            raise ValueError(f"invalid label name {name!r}")
    return dict(labels)


def parse_period(since: Time | None, until: Time | None) -> tuple[datetime | None, datetime | None]:
    """Convert the arguments `since` and `until` of a listing to absolute times."""
    now = datetime.now(UTC)
    start, end = _parse_time(since, "since", now), _parse_time(until, "until", now)
    if start and end and start >= end:
        raise ValueError(f"since ({start}) is not before until ({end})")
    return start, end


def _parse_time(value: Time | None, name: str, now: datetime) -> datetime | None:
    if value is None:
        return None
    if isinstance(value, datetime) and value.utcoffset() is not None:
        return value.astimezone(UTC)
    if is_duration_text(value) or (isinstance(value, timedelta) and value >= timedelta(0)):
        return now - timedelta(seconds=seconds(value))
    raise ValueError(f'{name} must be a datetime with a time zone, or a duration ago such as "2h", not {value!r}')


def remote_pager(http: Transport, wanted: TaskFilter) -> Pager:
    """Return a pager that makes one request per page."""
    query = [("brief", "true"), ("handler", wanted.handler), *(("state", state) for state in wanted.states)]
    query += [("label", f"{name}={value}") for name, value in wanted.labels.items()]
    query += [(name, at.isoformat()) for name, at in (("since", wanted.since), ("until", wanted.until)) if at]
    if wanted.parent is not None:
        query.append(("parent", wanted.parent))
    token = http.call("GET", "/whoami")
    if token["role"] == "user" and token.get("owner"):  # The results of other owners are hidden.
        query.append(("owner", token["owner"]))

    def read(cursor: str, size: int) -> tuple[list[Document], str]:
        position = [("limit", str(size)), *([("cursor", cursor)] if cursor else [])]
        page: wire.OpsTaskList = http.call("GET", "/tasks?" + urlencode(query + position))
        return [dict(task) for task in page["tasks"] or ()], page["next"]

    return read
