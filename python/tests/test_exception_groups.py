"""The exceptions in a group, such as that of `asyncio.TaskGroup`, decide about a retry if they agree."""

import asyncio

import pytest
import tasks
from support import PATIENCE

import mwqueue as mw
from mwqueue._base.exception_groups import deciding_error
from mwqueue._context.monitoring import is_failure

ERRORS = {
    "permanent": mw.Permanent("declined"),
    "outage": ConnectionError(),
    "bug": KeyError(1),
    "retry": mw.Retry(after=1),
    "later": mw.Retry(after=60),
    "snooze": mw.Snooze(1),
}
runs = []


async def fail_once(names):
    async def fail(name):
        raise ERRORS[name]

    runs.append(names)
    if len(runs) == 1:
        async with asyncio.TaskGroup() as group:
            for name in names:
                group.create_task(fail(name))


@mw.task(retries=1, retry_on=ConnectionError)
async def selective(names):
    await fail_once(names)


@mw.task(retries=1)
async def unselective(names):
    await fail_once(names)


@mw.task(durable=True)
async def in_step(names):
    await mw.astep("fail", mw.retrying(1, retry_on=ConnectionError)(fail_once), names)


@pytest.fixture(autouse=True)
def no_runs():
    runs.clear()


@pytest.mark.parametrize("task", [selective, in_step], ids=["task", "step"])
@pytest.mark.parametrize(
    ("names", "count"), [("outage", 2), ("retry", 2), ("bug", 1), ("outage bug", 1), ("outage permanent", 1)]
)
def test_retries(mw_inline, task, names, count):
    error = task.submit(names.split()).exception()
    assert (len(runs), error is None) == (count, count == 2)


@pytest.mark.parametrize(("names", "count"), [("permanent outage", 2), ("permanent permanent", 1)])
def test_permanent_is_final_only_if_all_members_agree(mw_inline, names, count):
    error = unselective.submit(names.split()).exception()
    assert (len(runs), error is None) == (count, count == 2)


def test_ignored_permanent_warns(cluster):
    handle = tasks.raise_mixed_group.submit()
    assert handle.result(PATIENCE) == 2
    assert "mwqueue.Permanent has no effect" in handle.status().details["runs"][0]["warning"]


def test_a_snooze_uses_no_retry(mw_inline):
    assert selective.options(retries=0).submit(["snooze"]).result() is None


def test_a_snooze_is_no_failure_in_traces():
    assert not is_failure(ExceptionGroup("", [ERRORS["snooze"]]))
    assert is_failure(ExceptionGroup("", [ERRORS["snooze"], ERRORS["bug"]]))


def test_the_message_names_the_members(mw_inline):
    error = selective.submit(["permanent", "outage"]).exception()
    assert error.remote_type == "ExceptionGroup"
    assert error.remote_message.endswith("(2 sub-exceptions): mwqueue.Permanent: declined; ConnectionError")


@pytest.mark.parametrize(
    ("names", "retry_on", "decider"),
    [
        ("permanent permanent", Exception, "permanent"),
        ("retry later", Exception, "later"),
        ("retry later", (), "later"),
        ("snooze snooze", Exception, "snooze"),
        ("outage outage", ConnectionError, "outage"),
        ("later outage", ConnectionError, "outage"),
        ("snooze outage", ConnectionError, "outage"),
        ("snooze retry", (), "retry"),
        # In the other cases, the group is an ordinary exception, as in mwqueue 1.2.
        ("outage permanent", BaseException, "group"),
        ("outage permanent", Exception, "group"),
        ("outage permanent", ExceptionGroup, "group"),
        ("outage permanent", (ConnectionError, mw.Permanent), "group"),
        ("bug permanent", ExceptionGroup, "group"),
        ("retry permanent", Exception, "group"),
        ("snooze permanent", Exception, "group"),
        ("later bug", ConnectionError, "group"),
        ("later bug", ExceptionGroup, "group"),
        ("later outage", Exception, "group"),
        ("later snooze", Exception, "group"),
        ("snooze outage", Exception, "group"),
        ("bug", ExceptionGroup, "group"),
    ],
)
def test_deciding_error_in_nested_groups(names, retry_on, decider):
    group = ExceptionGroup("outer", [ExceptionGroup("inner", [ERRORS[name]]) for name in names.split()])
    assert deciding_error(group, retry_on) is ERRORS.get(decider, group)
