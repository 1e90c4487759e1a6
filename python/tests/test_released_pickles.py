"""Pickles and type tags name this package's modules. They must work between the working tree and mwqueue 1.2.0."""

import os
import sys

import pytest
import releases
from support import REPOSITORY, run

import mwqueue as mw
from mwqueue._values.classes import qualified_name
from mwqueue.testing import Worker

RELEASE = "8f45d6d1"
PROGRAM = """
import sys
import mwqueue as mw
from mwqueue import Progress, current_job
from released_program import ORDER, repeat

queue, data = sys.argv[1], bytes(100_000)
public = {name: getattr(mw, name) for name in sys.argv[2:]}
with mw.Executor(queue=queue) as pool:
    assert pool.submit(lambda: Progress(current_job().attempt)).result() == Progress(1)
    copies = pool.submit(lambda: {name for name in public if public[name] is not getattr(mw, name)}).result()
    assert copies <= {"asend"}  # Version 1.2.0 pickles the code of that function.
    task = repeat.options(queue=queue)
    assert task.submit(ORDER).result() == [ORDER]  # It fills the task's caches.
    assert pool.submit(lambda: task.submit(ORDER).result()).result() == [ORDER]
    assert pool.submit(lambda: task.options(retries=1).submit(ORDER).result()).result() == [ORDER]
    assert list(pool.map(lambda n: len(data) + n, range(2))) == [100_000, 100_001]
"""


@pytest.fixture(scope="module")
def paths(tmp_path_factory):
    release = releases.extract(RELEASE, tmp_path_factory.mktemp("release"), "python/src")
    return {
        version: {"PYTHONPATH": f"{root}/python/src:{REPOSITORY}/python/tests"}
        for version, root in (("old", release), ("new", REPOSITORY))
    }


@pytest.mark.parametrize(("client", "worker"), [("old", "new"), ("new", "old")])
def test_executor_between_versions(paths, mw_dev, queue, client, worker):
    recorded = (REPOSITORY / "internal/testing/upgrade/testdata" / RELEASE / "python-api.txt").read_text()
    names = {line.split()[0] for line in recorded.splitlines()} & set(mw.__all__)
    with Worker(["released_program", "--allow-pickle", "-q", queue], mw_dev.env | paths[worker]):
        run(sys.executable, "-c", PROGRAM, queue, *names, env=os.environ | mw_dev.env | paths[client])


def test_type_tags_have_the_released_names():
    assert qualified_name(mw.Progress) == "mwqueue._handle.Progress"
