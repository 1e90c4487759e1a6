"""The worker's settings."""

from __future__ import annotations

import logging
import time
from dataclasses import dataclass, field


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


def configure_logging(settings: Settings) -> None:
    """Log to stderr, unless logging is configured. Times are in UTC, because Django changes a child's time zone."""
    formatter = logging.Formatter("%(asctime)s+0000 %(levelname)s %(name)s: %(message)s")
    formatter.converter = time.gmtime
    handler = logging.StreamHandler()
    handler.setFormatter(formatter)
    logging.basicConfig(level=settings.log_level, handlers=[handler])


class WorkerError(Exception):
    """The worker cannot start or continue."""
