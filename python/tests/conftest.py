import sys
import uuid

import django
import pytest

collect_ignore = ["test_django.py"] if django.VERSION < (6, 0) else []  # It tests the backend for django.tasks.
if sys.version_info < (3, 14):  # test.sh installs Sentry, OpenTelemetry and pytest-django only for the newest Python.
    collect_ignore += ["test_integrations.py", "test_pytest_django.py"]


def pytest_addoption(parser):
    parser.addoption("--calls", type=int, default=1000, help="the number of calls in the chaos test")
    parser.addoption("--update", action="store_true", help="regenerate the manual's page of the Python API")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Run each file in one process."""
    if not config.pluginmanager.hasplugin("xdist"):
        return
    for item in items:
        item.add_marker(pytest.mark.xdist_group(item.path.stem))


def pytest_collection_finish():
    """Freeze the constants that Hypothesis takes from imported modules, so that earlier tests change no examples."""
    providers = sys.modules.get("hypothesis.internal.conjecture.providers")
    if collect := getattr(providers, "_get_local_constants", None):
        constants = collect()
        providers._get_local_constants = lambda: constants


@pytest.fixture(scope="session")
def shared_worker(mw_dev):
    with mw_dev.worker("tasks", "--queue=default", "--allow-pickle", "--grace=1", "--concurrency=3") as worker:
        yield worker


@pytest.fixture
def cluster(mw_client, shared_worker):
    """The default client, with a worker for the default queue."""
    return mw_client


@pytest.fixture(params=["cluster", "mw_inline"])
def anywhere(request):
    """Run the test on a cluster and in the inline mode, which must behave alike."""
    return request.getfixturevalue(request.param)


@pytest.fixture
def queue():
    """The name of a queue that no worker serves yet."""
    return "q" + uuid.uuid4().hex[:8]


@pytest.fixture
def patient_flush(tmp_path_factory, monkeypatch):
    """Let the test's workers wait for exporters, however slow the machine is."""
    directory = tmp_path_factory.mktemp("site")
    (directory / "sitecustomize.py").write_text("from mwqueue._worker import flush\nflush.FLUSH_SECONDS = 120.0\n")
    monkeypatch.syspath_prepend(directory)
