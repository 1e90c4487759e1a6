"""A declared function that was written for mwqueue 1.3.0. Do not adapt it: the recordings hold its journals.

internal/testing/upgrade/declared_data_upgrade_test.go records it.
The same function in Go is in internal/testing/upgrade/program/durable/declared.go.
"""

import sys

from released_functions import Declined, charge, constant, log_step, read_mailbox, reserve, ship

import mwqueue as mw

tried: set[str] = set()


@mw.task(handler="python-child")
def child(name: str, word: str) -> str:
    log_step(name, word)
    if word == "lost":
        raise LookupError(word)
    return word


@mw.retrying(1, backoff="1ms..1ms")
def flaky(name: str) -> str:
    log_step(name, "flaky")
    if name not in tried:
        tried.add(name)
        raise ConnectionError("busy")
    return "retried"


@mw.task(handler="python-book", durable=True)
def book(name: str, mailbox: str, gated: bool, continued: bool = False) -> str:
    if not continued:
        mw.step("first-run", constant, name, "first-run", "")
        mw.continue_as_new(name, mailbox, gated, True)
    outcomes = [str(mw.step("charge", charge, name).day)]
    try:
        mw.step("reserve", reserve, name)
    except Declined as error:
        outcomes.append(str(error))
    outcomes += [mw.step("flaky", flaky, name), child.submit(name, "packed").result()]
    try:
        child.submit(name, "lost").result()
    except mw.TaskFailed:
        outcomes.append("lost")
    outcomes.append("".join(child.map([name, name], "ab").result()))
    mw.send(mailbox, "seen", name)
    outcomes.append(f"vetoed-{bool(mw.select('veto', 'veto', timeout=0.001).source)}")
    if gated:
        child.options(key=f"{name}-gate", hold=True).submit(name, "gate").result()
    try:
        outcomes.append(str(mw.select("decision", "rejection", "approval").message))
    except mw.Cancelled:
        mw.step("refund", constant, name, "refund", "")
        raise
    return " ".join([*outcomes, mw.step("ship", ship, name)])


if __name__ == "__main__":
    mailbox = read_mailbox.options(key="python-mailbox", hold=True).submit().id
    for stop in sys.argv[1:]:
        book.options(key=f"python-{stop}").submit(f"python-{stop}", mailbox, stop == "child")
