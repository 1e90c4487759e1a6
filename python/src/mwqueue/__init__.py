"""The Python client and worker for mw, a distributed task queue.

    import mwqueue as mw

    @mw.task(retries=3, timeout="10m")
    def add(a: int, b: int) -> int:
        return a + b

    add.submit(1, 2).result()

Start a queue with `mw dev`, and a worker with `python -m mwqueue worker MODULE`.
"""

from ._api.array import ArrayHandle
from ._api.client import Client, default_client, set_default_client
from ._api.durable import (
    Selected,
    acontinue_as_new,
    apublish_state,
    areceive,
    aselect,
    asend,
    asleep,
    astep,
    continue_as_new,
    publish_state,
    receive,
    select,
    send,
    sleep,
    step,
)
from ._api.executor import Executor
from ._api.handle import Handle, Progress, Status, StreamItem, agather, as_completed, gather
from ._api.listing import Listing
from ._api.schedules import Schedule, Schedules
from ._api.task import AsyncTask, Call, Task, submit_all, task
from ._api.workflow import ArrayStep, Step, Workflow, WorkflowHandle
from ._base import released_names as _released_names
from ._base.errors import (
    APIError,
    Cancelled,
    ConfigError,
    Error,
    IncompatibleCall,
    KeyUsed,
    NotFound,
    Permanent,
    ReceiveTimeout,
    RemoteTraceback,
    ResultError,
    Retry,
    Snooze,
    SoftTimeout,
    Stopped,
    Suspended,
    TaskCancelled,
    TaskError,
    TaskFailed,
    TaskTimedOut,
    Unavailable,
)
from ._base.options import CommandOptions, FailureHook, Options
from ._context.job import Job, current_job, emit, middleware, progress
from ._context.parent import without_reuse
from ._inline import inline
from ._remote.repair import RepairOptions
from ._remote.submit_hooks import PendingSubmit, before_submit
from ._replay.declared.matching import match_by_arguments, match_by_order
from ._replay.declared.retries import retrying
from ._running.failure_hook import Failure, failure_hook
from ._values.classes import register_type

_released_names.install_aliases()

__version__ = "1.7.0.dev0"

__all__ = [
    "APIError",
    "ArrayHandle",
    "ArrayStep",
    "AsyncTask",
    "Call",
    "Cancelled",
    "Client",
    "CommandOptions",
    "ConfigError",
    "Error",
    "Executor",
    "Failure",
    "FailureHook",
    "Handle",
    "IncompatibleCall",
    "Job",
    "KeyUsed",
    "Listing",
    "NotFound",
    "Options",
    "PendingSubmit",
    "Permanent",
    "Progress",
    "ReceiveTimeout",
    "RemoteTraceback",
    "RepairOptions",
    "ResultError",
    "Retry",
    "Schedule",
    "Schedules",
    "Selected",
    "Snooze",
    "SoftTimeout",
    "Status",
    "Step",
    "Stopped",
    "StreamItem",
    "Suspended",
    "Task",
    "TaskCancelled",
    "TaskError",
    "TaskFailed",
    "TaskTimedOut",
    "Unavailable",
    "Workflow",
    "WorkflowHandle",
    "acontinue_as_new",
    "agather",
    "apublish_state",
    "areceive",
    "as_completed",
    "aselect",
    "asend",
    "asleep",
    "astep",
    "before_submit",
    "continue_as_new",
    "current_job",
    "default_client",
    "emit",
    "failure_hook",
    "gather",
    "inline",
    "match_by_arguments",
    "match_by_order",
    "middleware",
    "progress",
    "publish_state",
    "receive",
    "register_type",
    "retrying",
    "select",
    "send",
    "set_default_client",
    "sleep",
    "step",
    "submit_all",
    "task",
    "without_reuse",
]
