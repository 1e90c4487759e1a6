"""Schedules that were written for mwqueue 1.6.0, without MW_PYTHON_CALLS. Do not adapt them: a recording holds them.

internal/testing/upgrade/python_data_recording_test.go records them.
"""

import sys
from dataclasses import dataclass
from datetime import date

from released_functions import log_step

import mwqueue as mw


@dataclass
class Table:
    name: str
    day: date


TABLES = [Table("users", date(2026, 1, 2)), Table("orders", date(2026, 1, 3))]


@mw.task
def perform(run: str, step: str) -> str:
    log_step(run, step)
    return step


@mw.task
def list_tables() -> list[Table]:
    return TABLES


@mw.task
def list_nothing() -> list[Table] | None:
    return None


@mw.task
def copy(table: Table) -> Table:
    log_step("copy", f"{table.name} {table.day.day}")
    return table


@mw.task
def count() -> int:
    return 12


@mw.task
def join(copied: list[Table], nothing: list[Table]) -> str:
    return f"{copied == TABLES} {len(nothing)}"


@mw.task
def first_table() -> Table:
    return TABLES[0]


def report() -> mw.Workflow:
    """Return a workflow with fan-outs, conditions, cleanups, and commands that rely on the rules of version 1."""
    flow = mw.Workflow("report")
    setup = flow.add(perform.options(name="setup"), "report", "setup")
    copied = flow.map(copy, flow.add(list_tables.options(after=setup)).output)
    nothing = flow.map(copy.options(name="nothing"), flow.add(list_nothing).output)
    flow.add(join, copied.output, nothing.output)
    counted = flow.add(count)
    small = flow.add(
        perform.options(name="small", after=counted, if_="int(steps.count.result) < 10"), "report", "small"
    )
    flow.add(perform.options(name="large", after=counted, if_='steps.count.result > "9"'), "report", "large")
    lenient = flow.command("false; echo 1 > $MW_RESULT", name="lenient")
    flow.command("echo published > $MW_RESULT", name="publish", after=lenient)
    flow.add(perform.options(name="teardown", finally_=True, after=setup), "report", "teardown")
    flow.add(perform.options(name="unused-teardown", finally_=True, after=small), "report", "unused-teardown")
    return flow


def audit() -> mw.Workflow:
    """Return a workflow whose condition reads a dataclass as plain JSON."""
    flow = mw.Workflow("audit")
    condition = 'fromJSON(steps.first_table.result).name == "users"'
    flow.add(perform.options(name="check", after=flow.add(first_table), if_=condition), "audit", "check")
    return flow


if __name__ == "__main__":
    schedules, times = mw.default_client().schedules, sys.argv[1]
    schedules.put("report", times, report())
    schedules.put("audit", times, audit())
    schedules.put("call", times, copy.options(name="call").prepare(Table("single", date(2026, 1, 4))))
