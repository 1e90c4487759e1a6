"""The calls and children that mwqueue 1.1.0 has stored, with the working tree's package and server."""

import os
import sys

import pytest
import released_program as program
import releases
from support import PATIENCE, REPOSITORY, eventually, run

from mwqueue.testing import Worker

RELEASE = "df19775e"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return releases.extract(RELEASE, tmp_path_factory.mktemp("release"), "python/src") / "python"


@pytest.fixture
def old_env(release, mw_client):
    return {**os.environ, "PYTHONPATH": f"{release}/src:{REPOSITORY}/python/tests"}


def test_queued_calls_run_and_their_keys_match(old_env, mw_worker, queue):
    ids = run(sys.executable, program.__file__, queue, env=old_env).split()
    repeated = program.submit(queue)
    assert [handle.id for handle, _ in repeated] == ids
    mw_worker("released_program", "-q", queue, "-c1")
    assert [handle.result(PATIENCE) for handle, _ in repeated] == [expected for _, expected in repeated]
    assert program.payload.options(queue=queue).submit(1).result(PATIENCE) == {"a": 1}


def test_parent_that_is_retried_after_the_upgrade_reuses_its_children(old_env, mw_worker, queue, tmp_path):
    flags = ["released_program", "-q", queue, "-c1", "--drain-timeout=0"]
    with Worker(flags, old_env):
        handle = program.parent.options(queue=queue).submit(str(tmp_path))
        eventually((tmp_path / "ids").exists)
    mw_worker(*flags)
    assert handle.result(PATIENCE) == (tmp_path / "ids").read_text().split()
