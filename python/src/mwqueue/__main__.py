"""The command line: `python -m mwqueue worker`."""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import re
import signal
import socket
import sys

from . import __version__
from ._base.config import await_queue, find_login, share_with_tasks
from ._base.errors import APIError, Error
from ._base.http import Transport
from ._worker import reload, solo
from ._worker.settings import TEST_LOG_VARIABLE, Settings, WorkerError, configure_logging
from ._worker.supervisor import Supervisor


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive whole number")
    return int(text)


def _seconds(text: str) -> float:
    if not (match := re.fullmatch(r"(\d+(?:\.\d+)?)([smh]?)", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as 30s or 5m")
    return float(match[1]) * {"m": 60, "h": 3600}.get(match[2], 1)


def _size(text: str) -> int:
    if not (match := re.fullmatch(r"([1-9]\d*)([KMGT])", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a size with a unit, such as 500M or 2G")
    return int(match[1]) << 10 * " KMGT".index(match[2])


def _label(text: str) -> tuple[str, str]:
    name, separator, value = text.partition("=")
    if not name or not separator:
        raise argparse.ArgumentTypeError(f"{text!r} does not have the form NAME=VALUE")
    return name, value


def _offer(text: str) -> tuple[str, int]:
    name, value = _label(text)
    if not (match := re.fullmatch(r"(\d+)([KMGT]?)", value)):
        raise argparse.ArgumentTypeError(f"{value!r} is not an amount such as 2 or 16G")
    return name, int(match[1]) << 10 * " KMGT".index(match[2] or " ")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m mwqueue", description="The Python worker of mw.")
    parser.add_argument("--version", action="version", version=__version__)
    worker = parser.add_subparsers(dest="command", required=True).add_parser(
        "worker",
        help="run the tasks of Python modules",
        description="Run the tasks of Python modules. SIGTERM or Ctrl-C drains the worker; a second signal stops its "
        "tasks. The worker connects with MW_URL and MW_TOKEN, the credentials of mw login, or a local queue. "
        "MW_WORKER_TOKEN overrides the token for the worker, but not for its tasks.",
    )
    add = worker.add_argument
    add("modules", nargs="*", metavar="MODULE", help="a module that defines tasks, such as app.tasks")
    add(
        "-c",
        "--concurrency",
        type=_positive,
        metavar="N",
        help="run N tasks at a time, not counting tasks that wait for other tasks "
        "(default: the number of CPUs, or 1 in the solo pool)",
    )
    add(
        "--pool",
        choices=["process", "thread", "solo"],
        default="process",
        help="process: one process per slot (default); thread: one process with threads and a shared event loop; "
        "solo: the worker's own process, for debuggers and breakpoint()",
    )
    add("-q", "--queue", action="append", default=[], metavar="NAME", help="serve only this queue; repeatable")
    add("--name", default=socket.gethostname().partition(".")[0] + "-python", help="the worker's name in listings")
    add("--label", type=_label, action="append", default=[], metavar="NAME=VALUE", help="a label that tasks can select")
    add("--offer", type=_offer, action="append", default=[], metavar="NAME=N", help="a resource, such as mem=16G")
    add("--allow-pickle", action="store_true", help="run the calls of mwqueue.Executor, which can contain any code")
    add("--django", action="store_true", help="set up Django, and import the task modules of the installed apps")
    add("--reload", action="store_true", help="restart when a Python file changes; for development")
    add("--max-tasks-per-child", type=_positive, default=0, metavar="N", help="replace a process after N tasks")
    add(
        "--max-memory-per-child",
        type=_size,
        default=0,
        metavar="SIZE",
        help="replace a process whose resident memory exceeds SIZE after a task, such as 500M",
    )
    add("--grace", type=_seconds, default=5, metavar="TIME", help="kill a stopped task after TIME (default: 5s)")
    add("--drain-timeout", type=_seconds, metavar="TIME", help="stop the running tasks TIME after SIGTERM")
    add(
        "--lease",
        type=_seconds,
        default=40,
        metavar="TIME",
        help="reassign a silent worker's tasks after TIME (default: 40s)",
    )
    add(
        "--log-level",
        type=str.upper,
        choices=["DEBUG", "INFO", "WARNING", "ERROR"],
        default="INFO",
        help="the lowest level to log, unless your modules configure the root logger (default: INFO)",
    )
    return parser


def _await_queue() -> None:
    """Wait until there is a queue. A signal ends the wait like a drain, because the worker has no tasks yet."""
    previous = {name: signal.signal(name, lambda *_: sys.exit(0)) for name in (signal.SIGINT, signal.SIGTERM)}
    await_queue(logging.getLogger("mwqueue.worker"))
    for name, handler in previous.items():
        signal.signal(name, handler)


def main() -> None:
    """Run the command line."""
    parser, environment = _parser(), dict(os.environ)
    flags = vars(parser.parse_args())
    is_solo = flags["pool"] == "solo"
    if is_solo and (flags["max_tasks_per_child"] or flags["max_memory_per_child"]):
        parser.error("--pool solo has no child processes; omit --max-tasks-per-child and --max-memory-per-child")
    del flags["command"]
    reloads = flags.pop("reload")
    flags["modules"] = [os.path.normpath(name).removesuffix(".py").replace("/", ".") for name in flags["modules"]]
    flags["concurrency"] = flags["concurrency"] or (1 if is_solo else os.cpu_count() or 1)
    queues = [name for names in flags.pop("queue") for name in names.split(",")]
    labels, offers = dict(flags.pop("label")), dict(flags.pop("offer"))
    flags["has_task_token"] = bool(os.environ.get("MW_WORKER_TOKEN") and os.environ.get("MW_TOKEN"))
    flags["test_log"] = bool(os.environ.pop(TEST_LOG_VARIABLE, ""))
    os.environ.pop("MW_ATTEMPT_TOKEN", None)  # If this worker is itself a task, its jobs must not act as that task.
    settings = Settings(**flags, queues=queues, labels=labels, offers=offers)
    if not is_solo:  # The application's configuration would have no effect afterward.
        configure_logging(settings)

    async def serve(transport: Transport) -> None:
        await Supervisor(settings, transport).run()

    try:
        _await_queue()
        # Tasks use their attempt tokens or MW_TOKEN, so they do not need to inherit the worker's token.
        transport = Transport(find_login(token=os.environ.pop("MW_WORKER_TOKEN", None)), retry_for=0)
        share_with_tasks(transport.login)
        if is_solo:
            solo.serve(settings, transport, reloads, environment)
        elif reloads:
            reload.serve(settings, transport)
        else:
            asyncio.run(serve(transport))
    except (Error, WorkerError) as error:
        message = f"mwqueue: {error}"
        if isinstance(error, APIError) and error.status == 403:
            message += '\nmwqueue: hint: set MW_WORKER_TOKEN to a token from "mw token create NAME --role worker"'
        sys.exit(message)


if __name__ == "__main__":
    main()
