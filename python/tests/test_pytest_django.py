"""The fixture `mw_worker` in a project that pytest-django tests."""

import os
import sys

import pytest
from support import REPOSITORY, run

PROJECT = {
    "store_settings.py": """
INSTALLED_APPS = ["store"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "real.db", "TEST": {"NAME": "test.db"}}}
""",
    "store/__init__.py": "",
    "store/models.py": """
from django.db import models

class Order(models.Model):
    is_paid = models.BooleanField(default=False)
""",
    "store/tasks.py": """
import mwqueue as mw
from store.models import Order

@mw.task
def pay(order_id):
    Order.objects.filter(id=order_id).update(is_paid=True)

@mw.task
async def apay(order_id):
    await Order.objects.filter(id=order_id).aupdate(is_paid=True)
""",
    "test_store.py": """
from store.models import Order
from store.tasks import apay, pay

def test_inline(db, mw_inline):
    apay.submit(Order.objects.create().id).result()
    assert Order.objects.get().is_paid

def test_pay(transactional_db, mw_worker):
    mw_worker("--django", "-c1")
    pay.submit(Order.objects.create().id).result()
    assert Order.objects.get().is_paid
""",
}

EXISTING_DATABASE = {
    "store_settings.py": """
INSTALLED_APPS = ["store"]
ENGINE = "django.db.backends.sqlite3"
DATABASES = {"default": {"ENGINE": ENGINE, "NAME": "ci.db"}, "other": {"ENGINE": ENGINE, "NAME": "real.db"}}
""",
    "conftest.py": """
import pytest
from django.core.management import call_command

@pytest.fixture(scope="session")
def django_db_setup(django_db_blocker):
    with django_db_blocker.unblock():
        call_command("migrate", run_syncdb=True)
""",
    "test_unit.py": """
import pytest
from store.tasks import pay

def test_without_database(mw_worker):
    mw_worker("--django", "-c1")
    assert "has not set it up" in str(pay.submit(1).exception())

def test_unblocked_without_request(mw_worker, django_db_blocker):
    with django_db_blocker.unblock():
        mw_worker("--django", "-c1")
    assert "has not set it up" in str(pay.submit(1).exception())

@pytest.mark.django_db(transaction=True, databases=["default"])
def test_marker(mw_worker):
    mw_worker("store.tasks", "-c1")
    pay.submit(1).result()
""",
}

WORKER_SETTINGS = {
    "worker_settings.py": """
INSTALLED_APPS = ["store"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "test.db"}}
""",
    "conftest.py": """
import pytest

@pytest.fixture(autouse=True)
def worker_settings(monkeypatch):
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "worker_settings")
""",
}


@pytest.mark.parametrize("files", [{}, EXISTING_DATABASE, WORKER_SETTINGS], ids=["usual", "existing", "worker"])
def test_worker_shares_the_test_database(tmp_path, files):
    (tmp_path / "store").mkdir()
    for name, text in (PROJECT | files).items():
        (tmp_path / name).write_text(text)
    env = os.environ | {"PYTHONPATH": str(REPOSITORY / "python/src"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    plugins = ["-p", "pytest_django.plugin", "-p", "mwqueue.pytest_plugin"]
    assert " passed" in run(sys.executable, "-m", "pytest", *plugins, "--ds=store_settings", cwd=tmp_path, env=env)
    assert not (tmp_path / "real.db").exists()
