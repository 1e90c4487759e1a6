"""mwqueue 1.1.0, from the Git history, together with the working tree's package and server."""

import json
import os
import sys
from datetime import date

import public_api
import pytest
import released_program as program
import releases
from support import PATIENCE, REPOSITORY, eventually, run

import mwqueue as mw
from mwqueue.testing import Worker

RELEASE = "df19775e"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return releases.extract(RELEASE, tmp_path_factory.mktemp("release"), "python") / "python"


@pytest.fixture
def old_env(release, mw_client):
    return {**os.environ, "PYTHONPATH": f"{release}/src:{REPOSITORY}/python/tests"}


@pytest.fixture
def old(old_env):
    return lambda *arguments: run(sys.executable, program.__file__, *arguments, env=old_env)


def test_public_names_and_signatures_are_kept():
    current, recordings = public_api.interface(), REPOSITORY.glob("internal/testing/upgrade/testdata/*/python-api.txt")
    recorded = [line.split(" ", 1) for path in recordings for line in path.read_text().splitlines()]
    assert recorded
    for name, text in recorded:
        parameters = json.loads(text)
        positional = [each for each in parameters if "POSITIONAL" in each[1]]
        # A required parameter may gain a default.
        now = [[*each[:2], None] if [*each[:2], None] in parameters else each for each in current[name]]
        assert now[: len(positional)] == positional, name
        assert all(each in now for each in parameters), name
        assert all(each in parameters or each[2] is not None for each in now), name


def test_released_tests_pass_with_the_new_package(release):
    path = f"pythonpath='{REPOSITORY}/python/src' tests"
    assert " passed" in run(sys.executable, "-m", "pytest", "-o", path, "tests/test_tasks.py", cwd=release)


def test_queued_calls_run_and_their_keys_match(old, mw_worker, queue):
    ids = old("submit", queue).split()
    repeated = program.submit(queue)
    assert [handle.id for handle, _ in repeated] == ids
    mw_worker("released_program", "-q", queue, "-c1")
    assert [handle.result(PATIENCE) for handle, _ in repeated] == [expected for _, expected in repeated]
    old("check", queue)
    old("read", program.repeat.options(queue=queue).submit(program.ORDER).id)
    assert program.payload.options(queue=queue).submit(1).result(PATIENCE) == {"a": 1}


def test_old_worker_runs_a_call_correctly_or_leaves_it_to_a_retry(old, old_env, queue):
    show, decorated = (
        each.options(queue=queue, retries=1, backoff="1ms") for each in (program.show, program.decorated)
    )
    with Worker(["released_program", "-q", queue, "-c1"], old_env):
        old("check", queue)
        assert program.repeat.options(queue=queue).submit(program.ORDER).result(PATIENCE) == [program.ORDER]
        assert show.submit().result(PATIENCE) == "None"
        for value in 1, {}, {"value": [1]}, {"$has_results": 1}:
            assert show.submit(value).result(PATIENCE) == repr(value)
        refused = [show.submit(value) for value in ((1,), {1: 2}, date.min, float("inf"))]
        for handle in *refused, decorated.submit(tenant="acme"):
            with pytest.raises(mw.TaskFailed, match=r"mwqueue>=1\.2"):
                handle.result(PATIENCE)
            assert handle.status().attempts == 2


def test_parent_that_is_retried_after_the_upgrade_reuses_its_children(old_env, mw_worker, queue, tmp_path):
    flags = ["released_program", "-q", queue, "-c1", "--drain-timeout=0"]
    with Worker(flags, old_env):
        handle = program.parent.options(queue=queue).submit(str(tmp_path))
        eventually((tmp_path / "ids").exists)
    mw_worker(*flags)
    assert handle.result(PATIENCE) == (tmp_path / "ids").read_text().split()
