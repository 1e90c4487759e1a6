"""The calls, journals and outbox rows that a release wrote, with the working tree's package and server."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest
import released_functions as functions
import releases
from support import PATIENCE, REPOSITORY, daemon, eventually, free_address, run

import mwqueue as mw
from mwqueue.testing import Worker, find_mw, skip_sleep

# These releases have a recording from internal/testing/upgrade/durable_data_upgrade_test.go.
RECORDED = releases.with_recording("durable", releases.COMMITS[3:])
RESULT = "receipt 5000 a b declined packed sent no-veto alice slept fragile shipped"
FOREVER = "876000h"
SEGMENT_SIZE = 16 << 20


@pytest.fixture(scope="module", params=["released_functions", "released_functions_declared"])
def module(request):
    return request.param


@pytest.fixture(scope="module", params=RECORDED)
def queue_env(request, module, tmp_path_factory):
    with resumed_queue(request.param, "durable", tmp_path_factory.mktemp("queue")) as variables:
        yield variables


@contextlib.contextmanager
def resumed_queue(commit: str, name: str, directory: Path) -> Iterator[tuple[dict[str, str], dict[str, str]]]:
    """Resume a recorded queue, and yield the variables of its user and of its workers."""
    recording = REPOSITORY / "internal/testing/upgrade/testdata" / commit
    shutil.copytree(recording / name, directory / "server")
    for segment in directory.glob("server/*.log"):
        os.truncate(segment, SEGMENT_SIZE)
    env = {"MW_ACCESS": "none", "MW_DATA": str(directory), "MW_SESSION_TIMEOUT": "40s"}
    with daemon("server", "--listen=127.0.0.1:0", f"--data={directory}/server", env=env) as server:
        env["MW_SERVERS"] = server.stdout.readline().split()[-1]
        if (recording / f"{name}-blobs").exists():
            blobs = shutil.copytree(recording / f"{name}-blobs", directory / "blobs")
            store = run(find_mw(), "zk", "get", "/blobstore", env=env)
            old_path = re.search(r'"url":"([^"]+)"', store)[1]
            run(find_mw(), "zk", "set", "/blobstore", store.strip().replace(old_path, str(blobs)), env=env)
        api = free_address()
        flags = f"--api-listen={api}", "--listen=127.0.0.1:0", f"--retention={FOREVER}", f"--history={FOREVER}"
        with daemon("master", *flags, env=env):
            tokens = (recording / f"{name}-tokens.txt").read_text().split()
            user, worker = ({"MW_URL": f"http://{api}", "MW_TOKEN": token} for token in tokens)
            eventually(lambda: subprocess.run([find_mw(), "ps"], env=user, capture_output=True).returncode == 0)
            yield user, worker


@pytest.fixture
def client(queue_env, module, tmp_path):
    """The user's client. A worker logs the steps that it runs to tmp_path/steps."""
    user, worker = queue_env
    flags = [module, "--concurrency=4"]
    with Worker(flags, {**worker, "STEP_LOG": str(tmp_path / "steps")}), mw.Client(*user.values()) as client:
        yield client


def with_key(client, key):
    return client.attach(client.request("GET", "/v1/keys?key=" + quote(key))["id"])


def test_suspended_and_failed_functions_finish_without_repeating_a_step(client, queue_env, tmp_path):
    receiving, sleeping = with_key(client, "python-receive"), with_key(client, "python-sleep")
    for topic, value in ("veto", "too late"), ("note", "fragile"), ("approval", "alice"):
        receiving.send(topic, value)
    skip_sleep(sleeping)
    resumed = client.attach(run(find_mw(), "resume", "key=python-failure", env=queue_env[0]).strip())
    assert [each.result(PATIENCE) for each in (receiving, sleeping, resumed)] == [RESULT] * 3

    names = ["python-failure", "python-receive", "python-sleep"]
    assert sorted((tmp_path / "steps").read_text().splitlines()) == [f"{name} ship" for name in names]
    mailbox = with_key(client, "python-mailbox")
    mailbox.release()
    assert mailbox.result(PATIENCE) == names


@pytest.mark.parametrize("commit", releases.with_recording("declared", releases.COMMITS[4:]))
def test_declared_functions_finish_without_repeating_a_call(commit, tmp_path):
    """internal/testing/upgrade/declared_data_upgrade_test.go describes the recording."""
    with (
        resumed_queue(commit, "declared", tmp_path) as (user, worker),
        Worker(["released_booking"], {**worker, "STEP_LOG": str(tmp_path / "steps")}),
        mw.Client(*user.values()) as client,
    ):
        selecting, parent, cancelled = (with_key(client, f"python-{stop}") for stop in ("select", "child", "cancel"))
        selecting.send("veto", "too late")
        selecting.send("approval", "alice")
        with_key(client, "python-child-gate").release()
        resumed = client.attach(run(find_mw(), "resume", "key=python-failure", env=user).strip())
        expected = "2026-01-02 declined retried packed lost ab vetoed-False alice shipped"
        assert [each.result(PATIENCE) for each in (selecting, parent, resumed)] == [expected] * 3
        cancelled.cancel()
        eventually(lambda: cancelled.status().state == "cancelled")

        steps = ["cancel refund", "child gate", "child ship", "failure ship", "select ship"]
        assert sorted((tmp_path / "steps").read_text().splitlines()) == [f"python-{step}" for step in steps]
        mailbox = with_key(client, "python-mailbox")
        mailbox.release()
        assert mailbox.result(PATIENCE) == ["python-cancel", "python-child", "python-failure", "python-select"]


def test_envelopes_keep_their_types_and_match_their_keys(client, queue_env):
    with_key(client, "python-queued").release()
    for key in "python-queued", "python-finished":
        assert with_key(client, key).result(PATIENCE) == (functions.FIRST, functions.REST, functions.NAMED)
    env = {**queue_env[0], "PYTHONPATH": f"{REPOSITORY}/python/src:{REPOSITORY}/python/tests"}
    repeat = "import released_functions as f; print(f.submit_echo('python-finished', hold=False).id)"
    assert run(sys.executable, "-c", repeat, env=env).strip() == with_key(client, "python-finished").id


OUTBOX_SITE = """
import sys, django, django.conf, django.core.management
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[1]}
django.conf.settings.configure(INSTALLED_APPS=["mwqueue.outbox"], DATABASES={"default": database})
django.setup()
django.core.management.call_command("migrate", verbosity=0)
from django.db import transaction
from mwqueue import outbox
import released_functions as f
"""

ENQUEUE = """
with transaction.atomic():
    for options in {}, {"order_key": "o"}, {"order_key": "o"}, {"key": sys.argv[2], "key_for": "1h"}:
        outbox.enqueue(f.echo.options(queue=sys.argv[2], **options).prepare(f.FIRST, *f.REST, **f.NAMED))
"""

RELAY = """
outbox.flush()
from django.apps import apps
assert not apps.get_model("mwqueue_outbox.Row").objects.exists()
"""


@pytest.mark.parametrize("commit", RECORDED)
def test_outbox_rows_are_submitted_after_the_migration(commit, mw_client, mw_worker, queue, tmp_path):
    old = releases.extract(commit, tmp_path, "python/src")
    for root, program in (old, ENQUEUE), (REPOSITORY, RELAY):
        env = {**os.environ, "PYTHONPATH": f"{root}/python/src:{REPOSITORY}/python/tests"}
        run(sys.executable, "-c", OUTBOX_SITE + program, tmp_path / "db", queue, env=env)
    mw_worker("released_functions", "-q", queue)
    ids = run(find_mw(), "ps", "--queue", queue, "-o", "id").split()
    results = [mw_client.attach(each).result(PATIENCE) for each in ids]
    assert results == [(functions.FIRST, functions.REST, functions.NAMED)] * 4
