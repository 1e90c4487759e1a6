"""Exception groups, in which `asyncio.TaskGroup` wraps even a single exception."""

from __future__ import annotations

from collections.abc import Iterator

from .errors import Permanent, Retry, Snooze

_Kinds = type[BaseException] | tuple[type[BaseException], ...]


def members(error: BaseException) -> Iterator[BaseException]:
    """Yield the exceptions in a group at any depth, or an ordinary exception itself."""
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            yield from members(each)
    else:
        yield error


def deciding_error(error: BaseException, retry_on: _Kinds) -> BaseException:
    """Return the exception that decides whether and when a failed call runs again.

    For a group, the order of precedence is: `Permanent`, an exception that is not retried, `Retry`, an exception that
    is retried, and `Snooze`. The longest delay wins. If `retry_on` matches a group, it covers the group's members.
    """
    if not isinstance(error, BaseExceptionGroup) or isinstance(error, Permanent | Retry | Snooze):
        return error

    def candidate(member: BaseException) -> BaseException:
        decider = deciding_error(member, retry_on)
        is_covered = isinstance(error, retry_on) and not isinstance(decider, Permanent | Retry | Snooze)
        return error if is_covered else decider

    def precedence(each: BaseException) -> tuple[int, float]:
        if isinstance(each, Permanent):
            return 0, 0
        if isinstance(each, Retry):
            return 2, -each.after
        if isinstance(each, Snooze):
            return 4, -each.after
        return (3 if isinstance(each, retry_on) else 1), 0

    return min(map(candidate, error.exceptions), key=precedence)
