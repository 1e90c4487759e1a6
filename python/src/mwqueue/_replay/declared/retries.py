"""The retries of a step."""

from __future__ import annotations

import functools
import inspect
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, TypeVar, cast

from ..._base.errors import Permanent, Retry, Snooze
from ..._base.exception_groups import deciding_error
from ..._base.options import to_seconds

F = TypeVar("F", bound=Callable[..., Any])
Exceptions = type[Exception] | tuple[type[Exception], ...]

_ATTRIBUTE = "_mwqueue_retries"


@dataclass(frozen=True)
class RetryPolicy:
    retries: int = 0
    first: float = 1
    longest: float = 600
    retry_on: Exceptions = Exception

    def snooze(self, error: Exception) -> float | None:
        """Return the seconds for which an exception postpones the step, or None if it is a failure."""
        decider = deciding_error(error, self.retry_on)
        return decider.after if isinstance(decider, Snooze) else None

    def delay(self, error: Exception, failures: int) -> float | None:
        """Return the seconds until the next try, or None if the failure is final."""
        decider = deciding_error(error, self.retry_on)
        if failures > self.retries or isinstance(decider, Permanent):
            return None
        if isinstance(decider, Retry):
            return decider.after
        if not isinstance(decider, self.retry_on):
            return None
        return min(self.longest, self.first * 2.0 ** min(failures - 1, 60)) * random.uniform(0.75, 1)


NO_RETRIES = RetryPolicy()


def retrying(
    retries: int, *, backoff: str | float | timedelta = "1s..10m", retry_on: Exceptions = Exception
) -> Callable[[F], F]:
    """Return a decorator that gives a step's function its own retries. The task needs `durable=True`.

    `backoff` is a constant delay, or a range such as "2s..5m" in which the delay doubles. It has jitter.
    Only the exceptions in `retry_on` are retried. `Permanent` ends the retries, and `Retry` sets the delay.
    """
    if type(retries) is not int or retries < 0:
        raise TypeError(f"retries must be a number of 0 or more, as in @mwqueue.retrying(5), not {retries!r}")
    kinds = retry_on if isinstance(retry_on, tuple) else (retry_on,)
    if not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in kinds):
        raise TypeError(f"retry_on must be an exception class or a tuple of them, not {retry_on!r}")
    policy = RetryPolicy(retries, *_backoff_range(backoff), retry_on)

    def decorate(function: F) -> F:
        def call(*args: Any, **kwargs: Any) -> Any:
            return function(*args, **kwargs)

        async def acall(*args: Any, **kwargs: Any) -> Any:
            return await function(*args, **kwargs)

        wrapper = functools.wraps(function)(acall if inspect.iscoroutinefunction(function) else call)
        setattr(wrapper, _ATTRIBUTE, policy)
        return cast(F, wrapper)

    return decorate


def _backoff_range(backoff: str | float | timedelta) -> tuple[float, float]:
    if not isinstance(backoff, str) or ".." not in backoff:
        return to_seconds(backoff), to_seconds(backoff)
    first, longest = map(to_seconds, backoff.split("..", 1))
    if first > longest:
        raise ValueError(f"the backoff {backoff!r} must name the shorter delay first")
    return first, longest


def policy_of(function: object) -> RetryPolicy:
    """Return the policy that `retrying` has given a function."""
    while isinstance(function, functools.partial):
        function = function.func
    policy = getattr(function, _ATTRIBUTE, None)
    return policy if isinstance(policy, RetryPolicy) else NO_RETRIES
