"""Pickles and type tags name this package's modules. Stored names must load, also in the previous release."""

import os
import pickle
import sys

import pytest
import releases
from support import REPOSITORY, run

import mwqueue as mw
from mwqueue._values.classes import qualified_name
from mwqueue.testing import Worker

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
    assert not copies
    task = repeat.options(queue=queue)
    assert task.submit(ORDER).result() == [ORDER]  # It fills the task's caches.
    assert pool.submit(lambda: task.submit(ORDER).result()).result() == [ORDER]
    assert pool.submit(lambda: task.options(retries=1).submit(ORDER).result()).result() == [ORDER]
    assert list(pool.map(lambda n: len(data) + n, range(2))) == [100_000, 100_001]
"""


@pytest.fixture(scope="module")
def paths(tmp_path_factory):
    release = releases.extract(releases.COMMITS[-1], tmp_path_factory.mktemp("release"), "python/src")
    return {
        version: {"PYTHONPATH": f"{root}/python/src:{REPOSITORY}/python/tests"}
        for version, root in (("old", release), ("new", REPOSITORY))
    }


@pytest.mark.parametrize(("client", "worker"), [("old", "new"), ("new", "old")])
def test_executor_between_versions(paths, mw_dev, queue, client, worker):
    exported = run(sys.executable, "-c", "import mwqueue; print(*mwqueue.__all__)", env=os.environ | paths["old"])
    names = set(exported.split()) & set(mw.__all__)
    with Worker(["released_program", "--allow-pickle", "-q", queue], mw_dev.env | paths[worker]):
        run(sys.executable, "-c", PROGRAM, queue, *names, env=os.environ | mw_dev.env | paths[client])


def test_type_tags_have_the_released_names():
    assert qualified_name(mw.Progress) == "mwqueue._handle.Progress"


# The names in the pickles of mwqueue 1.2.0, by module. Later releases write these names too, or public names.
STORED_NAMES = {
    "mwqueue._array": "ArrayHandle",
    "mwqueue._classes": "register_type",
    "mwqueue._client": "Client default_client set_default_client",
    "mwqueue._durable": "areceive asleep astep receive send sleep step",
    "mwqueue._executor": "Executor",
    "mwqueue._failure_hook": "Failure failure_hook",
    "mwqueue._handle": "Handle Progress Status as_completed gather",
    "mwqueue._inline": "inline",
    "mwqueue._job": "Job current_job middleware progress",
    "mwqueue._options": "CommandOptions FailureHook Options",
    "mwqueue._outcome": "decode_result",
    "mwqueue._parent": "without_reuse",
    "mwqueue._schedules": "Schedule Schedules",
    "mwqueue._signature": "Signature",
    "mwqueue._submit_hooks": "PendingSubmit before_submit",
    "mwqueue._task": "AsyncTask Call Task submit_all task",
    "mwqueue._workflow": "ArrayStep Step Workflow WorkflowHandle",
}


@pytest.mark.parametrize("module", STORED_NAMES)
def test_stored_names_load(module: str) -> None:
    for name in STORED_NAMES[module].split():
        loaded = pickle.loads(f"c{module}\n{name}\n.".encode())  # a pickle of one global name
        assert loaded is getattr(mw, name) if name in mw.__all__ else loaded.__name__ == name
