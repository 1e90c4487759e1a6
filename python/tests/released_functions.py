"""Tasks that were written for mwqueue 1.2.0. Do not adapt them: the recordings hold their calls and journals.

internal/testing/upgrade/durable_data_upgrade_test.go records them, and has the same durable function for the shell.
"""

import os
import sys
from dataclasses import dataclass
from datetime import date
from decimal import Decimal

import mwqueue as mw


@dataclass
class Receipt:
    text: str
    day: date


class Declined(Exception):
    pass


def log_step(task: str, step: str) -> None:
    """Append to the file in STEP_LOG. The variable is not set during a recording."""
    if path := os.environ.get("STEP_LOG"):
        with open(path, "a") as file:
            print(task, step, file=file)


def charge(task: str) -> Receipt:
    log_step(task, "charge")
    return Receipt("receipt", date(2026, 1, 2))


def constant(task: str, step: str, value: str) -> str:
    log_step(task, step)
    return value


def reserve(task: str) -> str:
    log_step(task, "reserve")
    raise Declined("declined")


def ship(task: str) -> str:
    if "STEP_LOG" not in os.environ:
        raise OSError("the carrier is closed")
    return constant(task, "ship", "shipped")


@mw.task(handler="python-pack")
def pack(name: str) -> str:
    return constant(name, "pack", "packed")


@mw.task(handler="python-fulfil")
def fulfil(name: str, mailbox: str, cool_off: int) -> str:
    receipt = mw.step("charge", charge, name)
    assert receipt.day == date(2026, 1, 2)
    results = [receipt.text, str(len(mw.step("scan", constant, name, "scan", "x" * 5000)))]
    results += [mw.step("item", constant, name, "item", item) for item in "ab"]
    try:
        results.append(mw.step("reserve", reserve, name))
    except Declined as error:
        results.append(str(error))
    results.append(pack.submit(name).result())
    mw.send(mailbox, "seen", name)
    results.append("sent")
    try:
        results.append(mw.receive("veto", timeout=0))
    except mw.ReceiveTimeout:
        results.append("no-veto")
    results.append(mw.receive("approval"))
    mw.sleep("cool-off", cool_off)
    results += ["slept", mw.receive("note"), mw.step("ship", ship, name)]
    return " ".join(results)


@mw.task(handler="python-mailbox")
def read_mailbox() -> list[str]:
    senders = []
    try:
        while True:
            senders.append(mw.receive("seen", timeout=0))
    except mw.ReceiveTimeout:
        return sorted(senders)


@mw.task(handler="python-echo")
def echo(first, *rest, **named):
    return first, rest, named


# These values need the envelope's type tags.
FIRST = {1: (b"a", {Decimal("1.5")}), 2: date(2026, 1, 2)}
REST = (float("inf"), [date.min], None)
NAMED = {"days": range(1, 9, 2)}


def submit_echo(key: str, *, hold: bool) -> mw.Handle:
    return echo.options(key=key, hold=hold).submit(FIRST, *REST, **NAMED)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["calls"]:
            submit_echo("python-finished", hold=False).result()
            submit_echo("python-queued", hold=True)
            print(read_mailbox.options(key="python-mailbox", hold=True).submit().id)
        case ["fulfil", name, mailbox, cool_off]:
            fulfil.options(key=name).submit(name, mailbox, int(cool_off))
