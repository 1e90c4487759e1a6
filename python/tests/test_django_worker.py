"""`worker --django` with `@mw.task`, on every supported version of Django."""

import os
import re
import sys

import pytest
from support import PATIENCE, REPOSITORY, run

import mwqueue as mw

SETTINGS = """
INSTALLED_APPS = ["store"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": __file__ + ".db"}}
"""

QUERIES = """
import asyncio
import mwqueue as mw
from asgiref.sync import sync_to_async
from django.db import connection

@mw.task
def plain():
    row = connection.cursor().execute("select 1").fetchone()
    connection.connection.close()  # like a server that restarts
    return row[0]

@mw.task
async def orm():
    return await sync_to_async(plain.function)()

@mw.task
async def in_thread():
    return await asyncio.to_thread(plain)
"""


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_discovery_and_closed_connections(mw_worker, mw_client, queue, tmp_path, monkeypatch, pool):
    files = {
        "store_settings.py": SETTINGS,
        "store/__init__.py": "",
        "store/tasks/__init__.py": "",
        "store/tasks/queries.py": QUERIES,
        "store/tasks/broken.py": "import missing",
        "store/unimported.py": QUERIES,
    }
    write_files(tmp_path, files)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "store_settings")
    log = mw_worker("--django", "-c1", "-q", queue, f"--pool={pool}").log()
    assert "cannot import store.tasks.broken" in log and "store.unimported" not in log
    for name in ["plain", "orm", "in_thread"] * 2:
        assert mw_client.call(f"store.tasks.queries.{name}", queue=queue).result(PATIENCE) == 1


CACHE_USERS = """
import uuid
import mwqueue as mw
from django.core.cache import caches

@mw.task
def plain():
    return vars(caches["default"]).setdefault("mark", uuid.uuid4().hex)

@mw.task
async def in_loop():
    return plain()
"""


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_tasks_reuse_cache_connections(mw_worker, mw_client, queue, tmp_path, monkeypatch, pool):
    (tmp_path / "cache_settings.py").write_text("INSTALLED_APPS = []")
    (tmp_path / "cache_users.py").write_text(CACHE_USERS)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "cache_settings")
    mw_worker("cache_users", "--django", "-c1", "-q", queue, f"--pool={pool}")
    marks = {mw_client.call(f"cache_users.{name}", queue=queue).result(PATIENCE) for name in ["plain", "in_loop"] * 2}
    assert len(marks) == 1


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def test_discovery_follows_imports(mw_worker, queue, tmp_path, monkeypatch):
    shared = "from store.defaults import job\n@job\ndef run(): pass\n"
    files = {
        "store_settings.py": SETTINGS + "ROOT_URLCONF = 'store_urls'",
        "store_urls.py": "from django.urls import include, path\nurlpatterns = [path('', include('store.urls'))]",
        "store/__init__.py": "",
        "store/defaults.py": "import mwqueue as mw\njob = mw.task(retries=3)",
        "store/urls.py": "from store import emails\nurlpatterns = []",
        "store/emails.py": shared,
        "store/tasks/__init__.py": "",
        "store/tasks/reports.py": shared,
        "store/tasks/test_reports.py": shared,
    }
    write_files(tmp_path, files)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "store_settings")
    log = mw_worker("--django", "-c1", "-q", queue).log()
    assert re.findall(r"store\.\S+\.run", log) == ["store.emails.run", "store.tasks.reports.run"]


TESTED_PROJECT = {
    "store_settings.py": """
INSTALLED_APPS = ["store"]
ENGINE = "django.db.backends.sqlite3"
DATABASES = {
    "default": {"ENGINE": ENGINE, "NAME": "real.db", "TEST": {"NAME": "test.db"}},
    "replica": {"ENGINE": ENGINE, "NAME": "real.db", "TEST": {"MIRROR": "default"}},
    "memory": {"ENGINE": ENGINE, "NAME": "real.db"},
    "unused": {"ENGINE": ENGINE, "NAME": "test_real.db"},
}
""",
    "worker_settings.py": """
from store_settings import *
DATABASES["default"] = {"ENGINE": ENGINE, "NAME": "test.db"}
TIME_ZONE = "Asia/Tokyo"
""",
    "store/__init__.py": "",
    "store/tasks.py": """
import mwqueue as mw
from django.conf import settings
from django.db import connections

@mw.task
def file_of(alias):
    return connections[alias].cursor().execute("pragma database_list").fetchone()[2].rpartition("/")[2]

@mw.task
def setting(name):
    return getattr(settings, name)
""",
    "store/tests.py": """
import os
from django.test import TestCase, TransactionTestCase
from mwqueue.testing import Worker

from store.tasks import file_of, setting

QUEUE = os.environ["QUEUE"]

def refusal(alias):
    return file_of.options(queue=QUEUE).submit(alias).exception().remote_message

class Committed(TransactionTestCase):
    databases = {"default", "replica", "memory"}

    def test(self):
        with Worker(["--django", "-c1", "-q", QUEUE], {"DJANGO_SETTINGS_MODULE": "worker_settings"}):
            assert setting.options(queue=QUEUE).submit("TIME_ZONE").result() == "Asia/Tokyo"
            assert list(file_of.options(queue=QUEUE).map(["default", "replica"])) == ["test.db"] * 2
            assert "in the test's memory" in refusal("memory")
            assert "has not set it up" in refusal("unused")
            assert "locmem" in setting.options(queue=QUEUE).submit("EMAIL_BACKEND").result()

class RolledBack(TestCase):
    def test(self):
        with Worker(["store.tasks", "-c1", "-q", QUEUE], {}):
            assert "transaction hides its rows" in refusal("default")
""",
}


def test_worker_of_a_test_never_opens_a_real_database(mw_client, queue, tmp_path):
    write_files(tmp_path, TESTED_PROJECT)
    env = os.environ | {"PYTHONPATH": str(REPOSITORY / "python/src"), "QUEUE": queue}
    run(sys.executable, "-m", "django", "test", "--settings=store_settings", cwd=tmp_path, env=env)
    assert list(tmp_path.glob("*real.db")) == []


def test_a_module_with_models_needs_the_flag(mw_dev, tmp_path, monkeypatch):
    (tmp_path / "unready.py").write_text("from django.db import models\nclass Order(models.Model): pass")
    (tmp_path / "unready_settings.py").write_text("INSTALLED_APPS = []")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "unready_settings")
    with pytest.raises(mw.Error, match="hint: add --django"):
        mw_dev.worker("unready", "-c1")


@pytest.mark.parametrize("host", ["CST6", "America/Chicago"])
@pytest.mark.parametrize("project", ["", "os.environ['TZ'] = 'JST-9'; time.tzset()"])
def test_log_times_ignore_the_time_zone_of_the_project(host, project):
    """Django applies TIME_ZONE by setting TZ in the process."""
    program = f"""
import logging, os, time
from mwqueue._worker.settings import Settings, configure_logging
{project}
configure_logging(Settings([], "name", 1))
print(logging.root.handlers[0].format(logging.makeLogRecord(dict(created=0, msecs=0))))
"""
    env = os.environ | {"PYTHONPATH": str(REPOSITORY / "python/src"), "TZ": host}
    assert run(sys.executable, "-c", program, env=env).startswith("1969-12-31 18:00:00,000 ")


MAILING_PROJECT = {
    "store_settings.py": """
import django
INSTALLED_APPS = ["store"]
FILES = "django.core.mail.backends.filebased.EmailBackend"
if django.VERSION >= (6, 1):
    MAILERS = {"default": {"BACKEND": FILES, "OPTIONS": {"file_path": "real-mail"}}}
else:
    EMAIL_BACKEND, EMAIL_FILE_PATH = FILES, "real-mail"
""",
    "worker_settings.py": """
from store_settings import *
if django.VERSION >= (6, 1):
    MAILERS = MAILERS | {"bulk": MAILERS["default"]}
""",
    "store/__init__.py": "",
    "store/tasks.py": """
import mwqueue as mw
from django.core import mail

@mw.task
def greet():
    for arguments in [{"using": alias} for alias in getattr(mail, "mailers", ())] or [{}]:
        mail.send_mail("Hello", "Hello.", None, ["ada@example.com"], **arguments)
    return len(getattr(mail, "outbox", ()))
""",
    "store/tests.py": """
import os
import django
from django.test import SimpleTestCase
from mwqueue.testing import Worker
from store.tasks import greet

class Greeting(SimpleTestCase):
    def test(self):
        with Worker(["--django", "-c1", "-q", os.environ["QUEUE"]], {"DJANGO_SETTINGS_MODULE": "worker_settings"}):
            assert greet.options(queue=os.environ["QUEUE"]).submit().result() == 1 + (django.VERSION >= (6, 1))

    def test_own_mailer(self):
        from store_settings import FILES
        own = {"EMAIL_BACKEND": FILES, "EMAIL_FILE_PATH": "test-mail"}
        if django.VERSION >= (6, 1):
            own = {"MAILERS": {"default": {"BACKEND": FILES, "OPTIONS": {"file_path": "test-mail"}}}}
        with self.settings(**own), Worker(["--django", "-c1", "-q", os.environ["QUEUE"]], {}):
            greet.options(queue=os.environ["QUEUE"]).submit().result()
        assert os.listdir("test-mail")
""",
}


def test_worker_of_a_test_never_uses_a_real_mailer(mw_client, queue, tmp_path):
    write_files(tmp_path, MAILING_PROJECT)
    env = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "QUEUE": queue}
    run(sys.executable, "-m", "django", "test", "--settings=store_settings", cwd=tmp_path, env=env)
    assert not (tmp_path / "real-mail").exists()
