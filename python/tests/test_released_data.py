"""The calls, journals and outbox rows that a release wrote, with the working tree's package and server."""

import contextlib
import os
import sqlite3
import sys
from collections.abc import Callable
from datetime import date
from pathlib import Path

import pytest
import released_functions as functions
import released_program as program
import released_workflows as workflows
import releases
from recorded_queue import RECORDINGS, resumed_queue, with_key
from support import PATIENCE, REPOSITORY, daemon, eventually, run

import mwqueue as mw
from mwqueue.testing import Worker, find_mw, skip_sleep

# These releases have a recording from internal/testing/upgrade/durable_data_upgrade_test.go.
RECORDED = releases.with_recording("durable", releases.COMMITS[3:])
RESULT = "receipt 5000 a b declined packed sent no-veto alice slept fragile shipped"
IMPORT_PATH = {"PYTHONPATH": f"{REPOSITORY}/python/src:{REPOSITORY}/python/tests"}


@pytest.mark.parametrize(("commit", "is_late"), [*((commit, False) for commit in RECORDED), (RECORDED[-1], True)])
def test_undeclared_functions_finish_once_they_are_declared(commit: str, is_late: bool, tmp_path: Path) -> None:
    with resumed_queue(commit, "durable", tmp_path) as queue, contextlib.ExitStack() as workers:
        receiving, sleeping = with_key("python-receive"), with_key("python-sleep")
        skip_sleep(sleeping)
        if is_late:
            with queue.worker("released_functions"):
                assert "durable=True" in str(sleeping.exception(PATIENCE))
            sleeping = sleeping.resume()
        workers.enter_context(queue.worker("released_functions_declared", "--concurrency=4"))
        for topic, value in ("veto", "too late"), ("note", "fragile"), ("approval", "alice"):
            receiving.send(topic, value)
        resumed = with_key("python-failure").resume()
        assert [each.result(PATIENCE) for each in (receiving, sleeping, resumed)] == [RESULT] * 3

        names = ["python-failure", "python-receive", "python-sleep"]
        assert queue.steps() == [f"{name} ship" for name in names]
        mailbox = with_key("python-mailbox")
        mailbox.release()
        assert mailbox.result(PATIENCE) == names


@pytest.mark.parametrize("commit", releases.with_recording("declared", releases.COMMITS[4:]))
def test_declared_functions_finish_without_repeating_a_call(commit: str, tmp_path: Path) -> None:
    """internal/testing/upgrade/declared_data_upgrade_test.go describes the recording."""
    modules = "released_booking", "released_functions_declared"  # The mailbox was recorded without the declaration.
    with resumed_queue(commit, "declared", tmp_path) as queue, queue.worker(*modules):
        selecting, parent, cancelled = (with_key(f"python-{stop}") for stop in ("select", "child", "cancel"))
        selecting.send("veto", "too late")
        selecting.send("approval", "alice")
        with_key("python-child-gate").release()
        resumed = with_key("python-failure").resume()
        expected = "2026-01-02 declined retried packed lost ab vetoed-False alice shipped"
        assert [each.result(PATIENCE) for each in (selecting, parent, resumed)] == [expected] * 3
        cancelled.cancel()
        eventually(lambda: cancelled.status().state == "cancelled")

        steps = ["cancel refund", "child gate", "child ship", "failure ship", "select ship"]
        assert queue.steps() == [f"python-{step}" for step in steps]
        mailbox = with_key("python-mailbox")
        mailbox.release()
        assert mailbox.result(PATIENCE) == ["python-cancel", "python-child", "python-failure", "python-select"]


@pytest.mark.parametrize("commit", RECORDED)
def test_envelopes_keep_their_types_and_match_their_keys(commit: str, tmp_path: Path) -> None:
    with resumed_queue(commit, "durable", tmp_path) as queue, queue.worker("released_functions"):
        with_key("python-queued").release()
        for key in "python-queued", "python-finished":
            assert with_key(key).result(PATIENCE) == (functions.FIRST, functions.REST, functions.NAMED)
        assert functions.submit_echo("python-finished", hold=False).id == with_key("python-finished").id


@pytest.mark.parametrize(
    "commit", releases.with_recording("python-calls", [releases.COMMITS[2], *releases.COMMITS[7:]])
)
def test_calls_run_and_keep_their_keys_and_children(commit: str, tmp_path: Path) -> None:
    lines = (RECORDINGS / commit / "python-calls.txt").read_text().splitlines()
    (parent, *children), keyed, (described, unannotated) = (line.split() for line in lines)
    with resumed_queue(commit, "python-calls", tmp_path) as queue:
        tasks = queue.mw("ps", "-o", "id")
        repeated = program.submit("default") + program.submit("queued")
        assert [handle.id for handle, _ in repeated] == keyed
        assert program.make_unannotated.attach(unannotated).result(PATIENCE) == {"count": 1}

        # A task of 1.1.0 has no attempt token, so its worker needs the user's token to submit children.
        queue.worker_env = {**queue.user_env, "MW_WORKER_TOKEN": queue.worker_env["MW_TOKEN"]}
        with queue.worker("released_program", "--queue=default", "--queue=queued"):
            assert [handle.result(PATIENCE) for handle, _ in repeated] == [expected for _, expected in repeated]
            assert program.describe.attach(described).result(PATIENCE) == repr((date(2026, 1, 2), {"count": 1}))
            assert program.parent.attach(parent).result(PATIENCE) == children
        assert queue.mw("ps", "-o", "id") == tasks


@pytest.mark.parametrize("commit", releases.with_recording("python-workflows", releases.COMMITS[7:]))
def test_schedules_of_the_builder_fire(commit: str, tmp_path: Path) -> None:
    with (
        resumed_queue(commit, "python-workflows", tmp_path) as queue,
        queue.worker("released_workflows"),
        daemon("worker", "--listen=127.0.0.1:0", env={**queue.direct_env, "PATH": os.environ["PATH"]}),
    ):
        report, audit, call = (
            eventually(lambda name=name: queue.mw("ps", "--name", name, "-o", "id"))
            for name in ("report", "audit", "call")
        )
        queue.mw("wait", report, audit)
        assert workflows.copy.attach(call).result(PATIENCE) == workflows.Table("single", date(2026, 1, 4))
        assert workflows.join.attach(queue.mw("status", "-o", "id", f"{report}/join")).result(PATIENCE) == "True 0"
        assert queue.mw("results", f"{report}/publish") == "published"

        steps = ["copy orders 3", "copy single 4", "copy users 2", "report large", "report setup", "report teardown"]
        assert queue.steps() == ["audit check", *steps]


@pytest.mark.parametrize("commit", releases.with_recording("streams", releases.COMMITS[7:]))
def test_stream_continues_without_repeating_an_item(commit: str, tmp_path: Path) -> None:
    with resumed_queue(commit, "streams", tmp_path) as queue, queue.worker("released_story"):
        story = with_key("python-story")
        story.send("approval", "alice")
        assert story.result(PATIENCE) == "told"
        assert [(item.value, item.attempt, item.step) for item in story.stream()] == [
            ("title", 1, None),
            ("first", 1, "chapter"),
            ("pause", 1, None),
            ("alice", 2, None),
            ("second", 2, "chapter#2"),
        ]


RELAY = """
import sys, released_outbox
released_outbox.migrate(sys.argv[1])
from django.apps import apps
from mwqueue import outbox
outbox.flush()
assert not apps.get_model("mwqueue_outbox.Row").objects.exists()
"""


@pytest.mark.parametrize("commit", releases.with_recording("django-outbox.sql", releases.COMMITS[3:]))
def test_outbox_rows_are_submitted_after_the_migration(
    commit: str, mw_client: mw.Client, mw_worker: Callable[..., Worker], tmp_path: Path
) -> None:
    """The rows' queue is named after the commit."""
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as database:
        database.executescript((RECORDINGS / commit / "django-outbox.sql").read_text())
    run(sys.executable, "-c", RELAY, tmp_path / "db", env=os.environ | IMPORT_PATH)
    mw_worker("released_functions", "-q", commit)
    ids = run(find_mw(), "ps", "--queue", commit, "-o", "id").split()
    results = [mw_client.attach(each).result(PATIENCE) for each in ids]
    assert results == [(functions.FIRST, functions.REST, functions.NAMED)] * 4
