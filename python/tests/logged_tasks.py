"""The tasks of test_attempt_log.py."""

import logging
import os
import signal
import subprocess
import time
from pathlib import Path

import mwqueue as mw


@mw.task(handler="act")
def act(what: str) -> str:
    job = mw.current_job()
    match what:
        case "error":
            raise ValueError("no")
        case "permanent":
            raise mw.Permanent("no")
        case "secret":
            raise mw.Permanent(job.secrets["PASSWORD"])
        case "snooze" if job.attempt == 1:
            raise mw.Snooze("1ms")
        case "large":
            return "x" * (64 << 10)
        case "crash":
            os._exit(3)
        case "sigterm" if job.attempt == 1:
            subprocess.run(["sh", "-c", f"kill -{signal.SIGTERM.value} $PPID $$"], check=True)
    return ""


@mw.task(handler="block")
def block(path: str = "", raises: bool = False) -> None:
    try:
        if path:
            Path(path).touch()
        while mw.current_job().attempt == 1 or not path:
            time.sleep(0.01)
    except mw.Stopped:
        if raises:
            raise ValueError("no") from None
        raise


@mw.task(handler="sleeper", durable=True)
def sleeper() -> None:
    mw.sleep("pause", "1s")
    raise mw.Permanent("no")


@mw.task(handler="chatter")
def chatter() -> None:
    for name in os.environ["LOGGERS"].split():
        logging.getLogger(name).warning("record of %s.", name)
    raise mw.Permanent("the end")
