"""Conversion between exceptions and the records of attempts."""

from __future__ import annotations

import itertools
import json
import os
import re
import traceback
from collections.abc import Mapping
from typing import Any

from .._base.errors import RemoteTraceback, ResultError, TaskCancelled, TaskError, TaskFailed, TaskTimedOut
from .._base.exception_groups import members
from .classes import Classes, declared_by
from .codec import decode, wire_bytes
from .released import decode_stored
from .results import needs_restoring, restore_result
from .tags import UndeclaredClass

_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep
_SEPARATOR = "--- the task raised an exception ---\n"
_MAX_MESSAGE = 1000  # The server keeps only the end of stderr, and the frames must fit too.
_MAX_MEMBERS = 3  # of an exception group, in its message
_ERROR = re.compile(r"([\w.<>]+): (.*)", re.DOTALL)
_CLASSES = {"timed_out": TaskTimedOut, "expired": TaskTimedOut, "cancelled": TaskCancelled, "skipped": TaskCancelled}


def describe_exception(error: BaseException) -> tuple[str, str]:
    """Return the `error` of a report, and the text to append to the attempt's stderr."""
    details = traceback.TracebackException.from_exception(error)
    while len(details.stack) > 1 and details.stack[0].filename.startswith(_PACKAGE):
        del details.stack[0]
    text = "".join(part if len(part) <= _MAX_MESSAGE else part[:_MAX_MESSAGE] + "…\n" for part in details.format())
    message = str(details)
    if isinstance(error, BaseExceptionGroup):
        message += ": " + "; ".join(map(_summary, itertools.islice(members(error), _MAX_MEMBERS)))
    return f"{class_name(error)}: {message[:_MAX_MESSAGE]}", _SEPARATOR + text


def _summary(error: BaseException) -> str:
    message = str(traceback.TracebackException.from_exception(error, limit=0))  # It tolerates a broken __str__.
    return f"{class_name(error)}: {message}" if message else class_name(error)


def class_name(error: BaseException) -> str:
    kind = type(error)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"


def traceback_in(stderr: str) -> str:
    """Return the traceback at the end of an attempt's stderr, if there is one."""
    return stderr.rpartition(_SEPARATOR)[2] if _SEPARATOR in stderr else ""


def task_error(task_id: str, state: str, attempt: Mapping[str, Any], message: str = "") -> TaskError:
    """Return the exception for a task that did not succeed, given its last attempt."""
    stderr = wire_bytes(attempt.get("stderr")).decode(errors="replace")
    cause = attempt.get("error") or message
    if not cause and attempt.get("exit") and state == "failed":
        cause = f"exit code {attempt['exit']}"
    summary = f"{task_id} {'was ' if state in ('cancelled', 'skipped', 'lost') else ''}{state.replace('_', ' ')}"
    if not cause.startswith(task_id):
        summary += f": {cause}" if cause else ""
    error = _CLASSES.get(state, TaskFailed)(cause if cause.startswith(task_id) else summary)
    error.task_id, error.state, error.remote_message = task_id, state, cause
    match = _ERROR.fullmatch(cause)
    # If the output is gone, the capital letter distinguishes a class from the start of a Go error.
    if match and (_SEPARATOR in stderr or match[1].rpartition(".")[2][:1].isupper()):
        error.remote_type, error.remote_message = match.groups()
        error.remote_traceback = stderr = stderr.rpartition(_SEPARATOR)[2]
    if stderr:
        error.__cause__ = RemoteTraceback("\n" + stderr.rstrip())
    return error


def decode_result(task_id: str, data: bytes, hint: Any, classes: Classes | None = None) -> Any:
    """Decode a handler's JSON result.

    `classes` are the classes that the function declares. Without them, `hint` is the type that a caller asks for.
    """
    try:
        result = json.loads(data) if data else None
        if not needs_restoring(result):
            return decode(result, hint) if classes is None else decode_stored(result, hint)
        if classes is None:
            return decode(restore_result(result, declared_by([hint]), hint), hint)
        return restore_result(result, classes, hint)
    except Exception as error:  # The application's codecs can raise anything.
        cause = str(error)
        if isinstance(error, UndeclaredClass) and classes is None:
            cause = cause.replace("the task's annotations", "the argument returns")
        raise ResultError(f"cannot decode the result of {task_id}, {data[:80]!r}: {cause}") from error
