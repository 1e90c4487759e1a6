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

    A member decides for a group only if all members agree with it. Otherwise the group is an ordinary exception.
    """
    if not isinstance(error, BaseExceptionGroup) or isinstance(error, Permanent | Retry | Snooze):
        return error
    found = list(members(error))
    permanents = [each for each in found if isinstance(each, Permanent)]
    retries = [each for each in found if isinstance(each, Retry)]
    snoozes = [each for each in found if isinstance(each, Snooze)]
    if permanents:
        return permanents[0] if len(permanents) == len(found) else error
    if len(snoozes) == len(found):
        return max(snoozes, key=lambda each: each.after)
    ordinary = [each for each in found if not isinstance(each, Retry | Snooze)]
    if len(retries) < len(found) and isinstance(error, retry_on):
        return error
    if not all(isinstance(each, retry_on) for each in ordinary):
        return error
    # Every member alone would make the call run again.
    return ordinary[0] if ordinary else max(retries, key=lambda each: each.after)


def overruled_kind(error: BaseException, decider: BaseException) -> str | None:
    """Return the name of a `Permanent`, `Retry` or `Snooze` in a retried group that has no effect, if there is one."""
    for kind in Permanent, Retry, Snooze:
        if not isinstance(decider, kind) and any(isinstance(each, kind) for each in members(error)):
            return kind.__name__
    return None
