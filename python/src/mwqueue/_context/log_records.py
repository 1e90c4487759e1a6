"""The attributes that name the running task in its log records."""

from __future__ import annotations

import functools
import logging
from typing import Any

from .._base.http import Document
from .job import running_job


def record_fields(job: Document) -> Document:
    """Return the attributes for the records of a job."""
    return {"mw_task_id": job["task"], "mw_handler": job["handler"], "mw_attempt": job["attempt"]}


@functools.cache
def name_tasks_in_records() -> None:
    """Add the attributes to every record that a task creates in this process.

    A record factory cannot do that: `logging` would then reject an application's `extra` with the same names.
    """
    make_record = logging.Logger.makeRecord

    @functools.wraps(make_record)
    def make_task_record(*args: Any, **kwargs: Any) -> logging.LogRecord:
        record = make_record(*args, **kwargs)
        if job := running_job.get():
            vars(record).update(record_fields(job._job) | vars(record))
        return record

    logging.Logger.makeRecord = make_task_record  # type: ignore[method-assign]


class TaskFormatter(logging.Formatter):
    """The worker's default format. It names the task in the records that do not name it themselves."""

    def __init__(self) -> None:
        super().__init__("%(asctime)s %(levelname)s %(name)s: %(message)s")

    def formatMessage(self, record: logging.LogRecord) -> str:
        line, fields = super().formatMessage(record), vars(record)
        if record.name == "mwqueue.task" or not fields.keys() >= {"mw_task_id", "mw_handler"}:
            return line
        return f"{record.asctime} [{fields['mw_task_id']} {fields['mw_handler']}]{line.removeprefix(record.asctime)}"
