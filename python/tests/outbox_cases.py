"""The outbox's tests. They need their own process, because they configure Django; see test_outbox.py."""

import contextlib
import os
import subprocess
import sys
from datetime import timedelta

import django
import pytest
from django.apps import apps
from django.core.management import call_command
from django.db import connection, connections, transaction
from django.db.models.functions import Now
from support import PATIENCE, REPOSITORY, code_blocks, eventually
from traced_tasks import tracing

import mwqueue as mw
from mwqueue import outbox
from mwqueue.testing import find_mw

SETTINGS = """
import os
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "mwqueue.outbox"]
TASKS = {"default": {"BACKEND": "mwqueue.django.Backend", "OPTIONS": {"outbox": "default"}}}
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": __file__ + ".db", "OPTIONS": {"timeout": 60}}}
DATABASES["default"]["OPTIONS"]["init_command"] = "PRAGMA synchronous=OFF"
if host := os.environ.get("OUTBOX_POSTGRES"):
    DATABASES["default"] = {"ENGINE": "django.db.backends.postgresql", "HOST": host, "NAME": "postgres", "USER": "mw"}
    DATABASES["default"]["OPTIONS"] = {"options": "-c default_transaction_isolation=serializable"}
DATABASES["orders"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": __file__ + ".orders"}
"""

# A relay that kills itself before or after its first submit.
DYING_RELAY = """
import django, os, sys
django.setup()
from mwqueue.outbox import _relay
store = _relay._Sender._store
def die(*arguments):
    if sys.argv[1] == "after":
        store(*arguments)
    os.kill(os.getpid(), 9)
_relay._Sender._store = die
_relay.run("default", lambda: False)
"""


@mw.task
def note(n):
    pass


@mw.task
def book_unless_empty(name):
    if not name:
        raise LookupError("no name")
    book(name)


def plain(n):
    pass


def book(name):
    apps.get_model("auth.Group").objects.create(name=name)


def book_atomically(name):
    with transaction.atomic():
        book(name)
        outbox.enqueue(note.prepare(name))


CALLS = {
    "step": lambda: mw.step("debit", book, "debit"),
    "sleep": lambda: mw.sleep("settle", "1h"),
    "child": lambda: note.submit(1),
    "send": lambda: mw.send(mw.current_job().task_id, "topic"),
    "enqueue": lambda: outbox.enqueue(note.prepare(1)),
    "atomic step": lambda: mw.step("debit", book_atomically, "debit"),
    "django": lambda: plain.enqueue(1),
}


def call_and_sleep(call, using):
    with transaction.atomic(using) if using else contextlib.nullcontext():
        CALLS[call]()
    mw.sleep("pause", "1h")


@mw.task(durable=True)
def declared(call, using=None):
    call_and_sleep(call, using)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    (directory / "outbox_settings.py").write_text(SETTINGS)
    sys.path.append(str(directory))
    os.environ.update(DJANGO_SETTINGS_MODULE="outbox_settings", PYTHONPATH=f"{directory}:{REPOSITORY}/python/src")
    django.setup()
    call_command("migrate")
    call_command("migrate", database="orders")
    call_command("makemigrations", check=True)


@pytest.fixture
def rows(site, mw_client):
    manager = apps.get_model("mwqueue_outbox.Row").objects
    manager.all().delete()
    return manager


def submitted(queue):
    """Return the specs of a queue's tasks, oldest first."""
    tasks = mw.default_client().request("GET", f"/v1/tasks?queue={queue}&limit=1000")["tasks"] or []
    return [task["spec"] for task in sorted(tasks, key=lambda task: task["id"])]


def numbers(queue):
    return [spec["payload"]["n"] for spec in submitted(queue)]


def kill_relay(when, rows):
    assert subprocess.run([sys.executable, "-c", DYING_RELAY, when], timeout=PATIENCE).returncode == -9
    rows.exclude(claim="").update(due_at=Now())  # skips the lease


def test_flush_runs_tasks_in_the_inline_mode(rows):
    booked = apps.get_model("auth.Group").objects.filter(name__startswith="inline")
    with mw.inline(raise_errors=True):
        for name in "", "inline-1":
            outbox.enqueue(book_unless_empty.prepare(name))
        for _ in range(2):  # A second run would violate the unique constraint.
            outbox.enqueue(book_unless_empty.options(key="once").prepare("inline-2"))
        assert not booked.exists()
        with pytest.raises(LookupError, match="no name"):
            outbox.flush()
    assert sorted(booked.values_list("name", flat=True)) == ["inline-1", "inline-2"]
    assert not rows.exists()
    booked.delete()


@pytest.mark.parametrize("mode", [contextlib.nullcontext, mw.inline])
def test_the_returned_key_finds_the_task(rows, queue, mode):
    with mode():
        handle = note.attach("key=" + outbox.enqueue(note.options(queue=queue).prepare(1)))
        with pytest.raises(mw.NotFound):
            handle.status()
        outbox.flush()
        assert handle.status().id.startswith("task-")


@pytest.mark.parametrize(
    ("mode", "option"), [(contextlib.nullcontext, "key"), (contextlib.nullcontext, "unique"), (mw.inline, "key")]
)
def test_rows_from_different_traces_are_one_task(rows, queue, mode, option):
    ids = set()
    with mode():
        for trace in contextlib.nullcontext, tracing, tracing:
            with trace():
                outbox.enqueue(note.options(queue=queue, **{option: queue}).prepare(1))
            outbox.flush()
            ids.add(note.attach(f"key={queue}").status().id)
    assert len(ids) == 1


def test_tasks_equal_committed_rows(rows, queue):
    def enqueue(some):
        for n in some:
            with contextlib.suppress(ZeroDivisionError), transaction.atomic():
                outbox.enqueue(note.options(queue=queue, priority=7, order_key=None if n % 10 else queue).prepare(n))
                1 / (n % 3)

    enqueue(range(200))
    for when in "after", "before":
        kill_relay(when, rows)
    relays = [subprocess.Popen([sys.executable, "-m", "django", "mw_relay"]) for _ in range(2)]
    try:
        eventually(lambda: rows.count() < 100)
        enqueue(range(200, 300))
        eventually(lambda: not rows.exists())
    finally:
        for relay in relays:
            relay.terminate()
            relay.wait(PATIENCE)
    committed = [n for n in range(300) if n % 3]
    assert sorted(numbers(queue)) == committed
    assert [n for n in numbers(queue) if n % 10 == 0] == [n for n in committed if n % 10 == 0]
    assert {spec["priority"] for spec in submitted(queue)} == {7}


@contextlib.contextmanager
def block(using, commits=True):
    with transaction.atomic(using):
        yield
        transaction.set_rollback(not commits, using)


def test_a_transaction_on_another_database(rows, queue):
    call = note.options(queue=queue).prepare
    for n, commits in (1, True), (2, False):
        with block("orders", commits):
            outbox.enqueue(call(n), using="orders")
    with block("orders", commits=False):
        outbox.enqueue(call(3), using="default")
    outbox.flush(using="orders")
    outbox.flush()
    assert numbers(queue) == [1, 3]


@pytest.mark.parametrize("databases", [["orders"], ["default", "orders"], ["orders", "default"]], ids="-".join)
def test_another_transaction_needs_the_name_of_a_database(rows, databases):
    with contextlib.ExitStack() as stack:
        for alias in databases:
            stack.enter_context(block(alias))
        with pytest.raises(transaction.TransactionManagementError, match="pass using='orders'"):
            outbox.enqueue(note.prepare(1))
    assert not rows.exists()


def test_atomic_requests_on_several_databases(rows, monkeypatch):
    from django.core.handlers.base import BaseHandler

    def view(inner):
        with inner:
            outbox.enqueue(note.prepare(1))

    monkeypatch.setitem(connections.settings["orders"], "ATOMIC_REQUESTS", True)
    with pytest.raises(transaction.TransactionManagementError):
        BaseHandler().make_view_atomic(view)(contextlib.nullcontext())
    monkeypatch.setitem(connections.settings["default"], "ATOMIC_REQUESTS", True)
    with pytest.raises(transaction.TransactionManagementError):
        BaseHandler().make_view_atomic(view)(transaction.atomic("orders"))
    BaseHandler().make_view_atomic(view)(contextlib.nullcontext())
    assert rows.count() == 1


def test_a_manual_transaction_on_another_database_is_refused(rows):
    transaction.set_autocommit(False, "orders")
    try:
        with pytest.raises(transaction.TransactionManagementError, match="pass using='orders'"):
            outbox.enqueue(note.prepare(1))
    finally:
        connections["orders"].close()
    assert not rows.exists()


def test_the_transactions_of_a_django_test_case_do_not_count(rows, queue):
    from django.test import TestCase

    class Case(TestCase):
        databases = frozenset(["default", "orders"])

    atomics = Case._enter_atomics()
    try:
        outbox.enqueue(note.options(queue=queue).prepare(1))
        with block("orders"), pytest.raises(transaction.TransactionManagementError):
            outbox.enqueue(note.options(queue=queue).prepare(2))
        outbox.flush()
    finally:
        Case._rollback_atomics(atomics)
    assert numbers(queue) == [1]


def test_the_relay_sets_its_isolation_level(rows, queue):
    levels = set()

    def note_level(execute, sql, *arguments):
        result = execute(sql, *arguments)
        if connection.vendor == "postgresql" and "mwqueue_outbox" in sql:
            with connection.connection.cursor() as cursor:
                cursor.execute("SHOW transaction_isolation")
                levels.update(cursor.fetchone())
        return result

    outbox.enqueue(note.options(queue=queue).prepare(1))
    with connection.execute_wrapper(note_level):
        outbox.flush()
    assert numbers(queue) == [1] and levels <= {"read committed"}


def test_late_relay_does_not_duplicate(rows, queue, mw_client):
    outbox.enqueue(note.options(queue=queue, unique=queue).prepare(1))
    kill_relay("after", rows)
    mw_client.attach(mw_client.request("GET", f"/v1/keys?key={queue}")["id"]).cancel()  # frees the key
    outbox.enqueue(note.options(queue=queue).prepare(2))
    rows.update(sent_at=Now() - timedelta(days=1))
    with pytest.raises(mw.Error, match="in doubt"):
        outbox.flush()
    assert numbers(queue) == [1] and rows.get().failed
    rows.update(failed=False, sent_at=None, due_at=Now())
    outbox.flush()
    assert numbers(queue) == [1, 2]


@pytest.mark.parametrize(("option", "limit"), [("key", 8192), ("unique", 8192), ("name", 4096), ("order_key", 200)])
def test_oversized_fields_are_refused_before_the_commit(rows, queue, option, limit):
    longest = queue.ljust(limit, "x")
    with pytest.raises(ValueError, match=f"has {limit + 1} bytes, but at most {limit}"):
        outbox.enqueue(note.options(queue=queue, **{option: longest + "x"}).prepare(1))
    outbox.enqueue(note.options(queue=queue, **{option: longest}).prepare(2))
    outbox.flush()
    assert numbers(queue) == [2] and not rows.exists()


def test_poison_row_blocks_only_its_order_key(rows, queue):
    good, bad = note.options(queue=queue), note.options(queue="no spaces")
    rows.filter(key=outbox.enqueue(good.prepare(0))).update(task="[")
    for n, options in enumerate([{}, {"order_key": "a"}, {"order_key": "b", "order_continue": True}]):
        outbox.enqueue(bad.options(**options).prepare(n))
        outbox.enqueue(good.options(**options).prepare(n))
    with pytest.raises(mw.Error, match=r"damaged.*no spaces"):
        outbox.flush()
    outbox.flush()
    assert numbers(queue) == [0, 2] and rows.filter(failed=True).count() == 4
    rows.filter(failed=True).delete()
    outbox.flush()
    assert numbers(queue) == [0, 2, 1]


def test_a_round_does_not_read_the_waiting_rows(rows, queue):
    from mwqueue.outbox import _relay, _table

    costs, instructions = [], []
    for numbers_added in range(50), range(50, 1000):
        with transaction.atomic():
            for n in numbers_added:
                outbox.enqueue(note.options(queue=queue, order_key=queue).prepare(n))
        _relay.relay_batch("default")
        assert rows.filter(parked=False).count() == 1
        with contextlib.ExitStack() as stack:
            if connection.vendor == "sqlite":
                connection.connection.set_progress_handler(lambda: instructions.append(1), 1)
                stack.callback(connection.connection.set_progress_handler, None, 0)
            _relay.relay_batch("default")
            _table.unpark_stranded("default")
        costs.append(len(instructions))
        instructions.clear()
    assert numbers(queue) == [0, 1, 2, 3] and costs[1] <= 2 * costs[0]


def test_full_queue_delays_only_its_rows(rows, queue, mw_dev, mw_client, monkeypatch):
    from mwqueue.outbox import _relay, _table

    def limit(n):
        command = [find_mw(), "queue", "set", full, "--max-waiting", str(n)]
        subprocess.run(command, env=os.environ | mw_dev.env, check=True)

    def is_full():
        try:
            note.options(queue=full).submit(-1)
        except mw.APIError as error:
            return error.code == "full"

    full = queue + "-full"
    limit(1)
    eventually(is_full)
    with transaction.atomic():
        for n in range(200):
            outbox.enqueue(note.options(queue=full, order_key=queue if n == 199 else None).prepare(n))
        outbox.enqueue(note.options(queue=queue, order_key=queue).prepare("behind"))
        outbox.enqueue(note.options(queue=queue).prepare({"queue": full}))
    posts, store = [], _relay._Sender._store
    monkeypatch.setattr(_relay._Sender, "_store", lambda *arguments: (posts.append(1), store(*arguments)))
    monkeypatch.setattr(_table, "RETRY_DELAY", 3600)
    monkeypatch.setattr(_table, "_POSTPONE_ROWS", 50)
    for _ in range(2):
        _relay.relay_batch("default")
    assert numbers(queue) == [{"queue": full}] and len(posts) <= 8
    assert rows.filter(sent_at=None, failed=False).count() == 201
    limit(0)
    eventually(lambda: not is_full())
    rows.update(due_at=Now())
    outbox.flush()
    assert sorted(n for n in numbers(full) if n >= 0) == list(range(200)) and numbers(queue)[-1] == "behind"


def test_a_proxys_404_fails_no_row(rows, queue, monkeypatch):
    from mwqueue.outbox import _relay

    def refuse(*arguments):
        raise mw.NotFound("HTTP status 404", "", 404)

    monkeypatch.setattr(_relay._Sender, "_store", refuse)
    with transaction.atomic():
        outbox.enqueue(note.options(queue=queue).prepare(1))
    assert [(row.error, row.failed) for row in _relay.relay_batch("default")] == [("HTTP status 404", False)]


@pytest.fixture
def groups(rows):
    """Run tasks inline and in a transaction, as Django's TestCase does."""
    with mw.inline(), block("default", commits=False):
        yield apps.get_model("auth.Group").objects


@pytest.mark.parametrize("using", ["default", "orders"])
@pytest.mark.parametrize("call", ["step", "sleep", "child", "send"])
def test_declared_call_in_a_transaction_is_refused(groups, call, using):
    assert f"inside a transaction of the database {using!r}" in str(declared.submit(call, using).exception())
    assert not groups.exists()


def test_transaction_in_a_step_enqueues_once(groups, rows, caplog):
    declared.submit("atomic step").result()
    assert (groups.count(), rows.count(), caplog.text) == (1, 1, "")


def test_enqueue_outside_a_step(groups, rows):
    assert "would repeat the outbox enqueue" in str(declared.submit("enqueue").exception())
    assert not rows.exists()


@pytest.mark.skipif(django.VERSION < (6, 0), reason="needs django.tasks")
def test_django_task_is_a_child_of_a_declared_function(groups, rows, monkeypatch):
    from django.tasks import signals, task

    started = []

    def on_start(task_result, **_):
        started.append(task_result.args)

    signals.task_started.connect(on_start)
    monkeypatch.setitem(globals(), "plain", task(plain))
    declared.submit("django").result()
    assert "inside a transaction" in str(declared.submit("django", "default").exception())
    assert started == [[1]] and not rows.exists()


def test_rejected_token_only_postpones(rows, mw_dev):
    outbox.enqueue(note.prepare(1))
    mw.set_default_client(mw.Client(mw_dev.url, "expired"))
    with pytest.raises(mw.Error):
        outbox.flush()
    assert rows.get(failed=False, sent_at=None).error


def test_guide(rows, queue):
    (code,) = code_blocks("docs/guides/outbox.md")
    exec(code, {"User": apps.get_model("auth.User"), "greet": note.options(queue=queue)})
    outbox.flush()
    assert numbers(queue) == ["ada"]


@pytest.mark.skipif(django.VERSION < (6, 0), reason="needs django.tasks")
def test_backend_of_django_tasks(rows, monkeypatch):
    from django.tasks import exceptions, task

    monkeypatch.setitem(globals(), "plain", task(plain))
    with transaction.atomic():
        lost = plain.enqueue(1)
        transaction.set_rollback(True)
    with pytest.raises(exceptions.TaskResultDoesNotExist):
        lost.refresh()
    with block("orders"), pytest.raises(transaction.TransactionManagementError, match="outbox is 'orders'"):
        plain.enqueue(1)
    with block("orders"), block("default"):
        result = plain.enqueue(2)
    for count in 1, 0:
        found = plain.get_result(result.id)
        assert plain.get_result(f"key={result.id}") == found
        assert (found.id, found.status, found.args, rows.count()) == (result.id, "READY", [2], count)
        outbox.flush()
