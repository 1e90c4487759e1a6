"""The worker's settings."""

from __future__ import annotations

import functools
import logging
import os
import time
from dataclasses import dataclass, field
from datetime import datetime, tzinfo
from zoneinfo import ZoneInfo

from .._context.log_records import TaskFormatter
from .default_log import DefaultHandler

# A worker's processes import this module before Django, which applies its TIME_ZONE by setting TZ.
_HOST_TZ = os.environ.get("TZ")
_HOST_OFFSET = datetime.now().astimezone().tzinfo

TEST_LOG_VARIABLE = "MW_TEST_WORKER_LOG"  # sets `Settings.test_log`


@dataclass(frozen=True)
class Settings:
    """The values of the command line."""

    modules: list[str]
    name: str
    concurrency: int
    pool: str = "process"
    queues: list[str] = field(default_factory=list)
    labels: dict[str, str] = field(default_factory=dict)
    offers: dict[str, int] = field(default_factory=dict)
    allow_pickle: bool = False
    django: bool = False
    max_tasks_per_child: int = 0
    max_memory_per_child: int = 0
    grace: float = 5
    drain_timeout: float | None = None
    lease: float = 40
    log_level: str = "INFO"
    has_task_token: bool = False  # MW_TOKEN is for the tasks, because the worker has MW_WORKER_TOKEN
    # Applications assert on `testing.Worker.log`, so that log has the lines of mwqueue 1.3: none for a success, and
    # a warning from the supervisor for every other outcome.
    test_log: bool = False


@functools.cache
def _host_zone() -> tzinfo | None:
    """Return the time zone in which the process started, or its offset at that time if the zone has no file."""
    name = "/etc/localtime" if _HOST_TZ is None else _HOST_TZ.removeprefix(":")
    try:
        if not os.path.isabs(name):
            return ZoneInfo(name)
        with open(name, "rb") as file:
            return ZoneInfo.from_file(file)
    except (OSError, KeyError, ValueError):
        return _HOST_OFFSET


def _host_time(seconds: float | None) -> time.struct_time:
    if seconds is None or os.environ.get("TZ") == _HOST_TZ:
        return time.localtime(seconds)
    return datetime.fromtimestamp(int(seconds), _host_zone()).timetuple()


def _stderr_handler() -> logging.Handler:
    formatter = TaskFormatter()
    formatter.converter = _host_time
    handler = DefaultHandler()
    handler.setFormatter(formatter)
    return handler


def configure_logging(settings: Settings) -> None:
    """Log to stderr, unless logging is configured. Times are in the host's time zone."""
    logging.basicConfig(level=settings.log_level, handlers=[_stderr_handler()])


def configure_supervisor_logging(settings: Settings) -> None:
    """Make the supervisor log to stderr in a process in which the application has configured logging."""
    log = logging.getLogger("mwqueue.worker")
    log.handlers, log.propagate, log.disabled = [_stderr_handler()], False, False
    log.setLevel(settings.log_level)


class WorkerError(Exception):
    """The worker cannot start or continue."""
