"""A handler name means one function."""

import functools
import importlib
import pickle
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import PATIENCE, eventually

import mwqueue as mw

LIBRARY = """
import functools
import mwqueue as mw

def logged(function):
    def wrapper(*args): return function(*args)
    return wrapper

def exporter(kind, **options):
    @mw.task(**options)
    def export(): return kind
    return export

def disguised(kind):
    return mw.task(functools.wraps(logged)(lambda: kind))

class Store:
    def save(self): pass
"""


@pytest.fixture
def write(tmp_path, monkeypatch):
    """A function that writes a module with a new name, and returns the name."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def write(source, name=None):
        name = name or "m" + uuid.uuid4().hex
        (tmp_path / f"{name}.py").write_text(source)
        importlib.invalidate_caches()
        return name

    return write


@pytest.mark.parametrize(
    "source",
    [
        "@mw.task\n@logged\ndef a(): pass\n@mw.task\n@logged\ndef b(): pass",
        "exporter('csv'), exporter('pdf')",
        "exporter('csv', handler=__name__), exporter('pdf', handler=__name__)",
        "disguised('csv'), disguised('pdf')",
        "mw.task(lambda: 1), mw.task(lambda: 2)",
        "for kind in 'ab':\n  @mw.task\n  def export(kind=kind): pass",
        "@mw.failure_hook\n@logged\ndef a(f): pass\n@mw.failure_hook\n@logged\ndef b(f): pass",
    ],
)
def test_second_function_is_refused(write, source):
    with pytest.raises(ValueError, match=r"already used by .*\.py:\d+; give each function its own name"):
        importlib.import_module(write(LIBRARY + source))
    with pytest.raises(ValueError, match="already used"):
        exec(LIBRARY.replace("import mwqueue as mw", "") + source, {"__name__": write(""), "mw": mw})


def test_second_function_from_another_module_is_refused(write, mw_client):
    library = write(LIBRARY)
    importlib.import_module(write(f"from {library} import *\nexporter('csv')"))
    with pytest.raises(ValueError, match="already used"):
        importlib.import_module(write(f"from {library} import *\nexporter('pdf')"))
    with pytest.raises(ValueError, match="was taken by another function"):
        sys.modules[library].exporter("pdf").submit()


def test_module_cannot_define_two_instances(write):
    with pytest.raises(ValueError, match="already used"):
        importlib.import_module(write(LIBRARY + "mw.task(Store().save), mw.task(Store().save)"))


APPLICATION = """
import types
import mwqueue as mw

def create_app(greeting):
    app = types.SimpleNamespace(greeting=greeting)

    @mw.task
    def greet(): return app.greeting

    @mw.task
    def create_another(): create_app("from a task")

    app.greet, app.create_another = greet, create_another
    return app

app = create_app("imported")
"""


def test_inline_mode_runs_each_instance_of_an_application_factory(write, mw_inline):
    module = importlib.import_module(write(APPLICATION))
    apps = [module.create_app("first"), module.app, module.create_app("second")]
    assert [app.greet.submit().result() for app in apps] == ["first", "imported", "second"]
    flow = mw.Workflow()
    steps = [flow.add(app.greet) for app in apps]
    run = flow.submit()
    assert [run[step].result() for step in steps] == ["first", "imported", "second"]


def test_worker_runs_the_instance_that_it_has_imported(write, mw_worker, queue, caplog):
    module = importlib.import_module(write(APPLICATION))
    app = module.create_app("imported")
    mw_worker(module.__name__, "-c1", "-q", queue)
    module.app.create_another.options(queue=queue).submit().result(PATIENCE)
    assert "its own instance" not in caplog.text
    for _ in range(2):
        assert app.greet.options(queue=queue).submit().result(PATIENCE) == "imported"
    assert caplog.text.count("its own instance") == 1


def test_submitting_client_determines_the_instance(write, mw_worker, queue):
    module = importlib.import_module(write(APPLICATION))

    def build(greeting):
        greet, flow = module.create_app(greeting).greet.options(queue=queue), mw.Workflow()
        call, step = greet.prepare(), flow.add(greet)
        return lambda: (mw.submit_all([call])[0].result(PATIENCE), flow.submit()[step].result(PATIENCE))

    submit = build("test")
    with mw.inline():
        assert submit() == ("test", "test")
        submit = build("imported")
    mw_worker(module.__name__, "-c1", "-q", queue)
    assert submit() == ("imported", "imported")


HOOKS = """
import mwqueue as mw

def create_app(name):
    failures = []

    @mw.failure_hook
    def report(failure): failures.append(name)

    @mw.task(on_failure=report)
    def fail(): raise OSError

    return fail, failures
"""


@pytest.mark.parametrize("is_other_module", [False, True])
def test_each_instance_has_its_own_failure_hook(write, mw_inline, is_other_module):
    source = f"from {write(HOOKS)} import create_app\n" if is_other_module else HOOKS
    module = importlib.import_module(write(source + "app = create_app('imported')"))
    apps = [module.app, module.create_app("test")]
    for fail, _ in apps:
        assert fail.submit().exception()
    assert [failures for _, failures in apps] == [["imported"], ["test"]]


CAPTURES = """
import decimal, enum, functools, json, operator, os
import mwqueue as mw

def logged(function):
    @functools.wraps(function)
    def wrapper(): return function()
    return wrapper

@logged
def receipt(): pass
@logged
def delete(): pass

class Store:
    def save(self): pass
    def drop(self): pass

def recursive():
    def again(): return again
    return again

def make(value):
    @mw.task(hold=True)
    def use(): return value
    return use

store, Format = Store(), enum.Enum("Format", "csv pdf")
"""


@pytest.mark.parametrize(
    ("imported", "later"),
    [
        ("receipt", "delete"),
        ("mw.task(receipt)", "mw.task(delete)"),
        ("functools.cache(receipt)", "functools.cache(delete)"),
        ("store.save", "store.drop"),
        ("functools.partial(print, 1)", "functools.partial(print, 2)"),
        ("operator.itemgetter(0)", "operator.itemgetter(1)"),
        ("min", "max"),
        ("json", "os"),
        ("int", "str"),
        ("1", "True"),
        ("Format.csv", "Format.pdf"),
        ("decimal.Decimal(1)", "decimal.Decimal(9)"),
        ("{'f': 'csv'}", "{'f': 'pdf'}"),
        ("[{1}]", "[{2}]"),
    ],
)
def test_cluster_refuses_instance_with_other_captures(write, mw_client, imported, later):
    module = importlib.import_module(write(f"{CAPTURES}make({imported})"))
    task = module.make(eval(later, vars(module)))
    with pytest.raises(ValueError, match="was taken by another function"):
        task.submit()


@pytest.mark.parametrize(
    "value",
    ["Store()", "Store().save", "recursive()", "{'f': [Store(), decimal.Decimal(1)]}", "functools.partial(min)"],
)
def test_cluster_accepts_instance_with_equal_captures(write, mw_client, value):
    module = importlib.import_module(write(f"{CAPTURES}make({value})"))
    handle = module.make(eval(value, vars(module))).submit()
    assert handle.status().details["spec"]["handler"] == f"{module.__name__}.make.<locals>.use"
    handle.cancel()


def test_worker_refuses_two_instances(write, mw_worker):
    name = write(APPLICATION)
    with pytest.raises(mw.Error, match=r"is used at .*\.py:\d+ and at"):
        mw_worker(write(f"from {name} import create_app\ncreate_app('other')"), "-c1")


def test_worker_accepts_equal_instances(write, mw_client, mw_worker):
    factory = write(
        "import mwqueue as mw\n"
        "def create_app(greeting):\n"
        "    config = {'greeting': greeting}\n"
        "    @mw.task\n"
        "    def greet(name): return config['greeting'] + ' ' + name\n"
        "    return greet"
    )
    web, other, jobs = (
        write(f"from {factory} import create_app\ngreet = create_app({text!r})") for text in ("hi", "bye", "hi")
    )
    with pytest.raises(mw.Error, match=rf"is used at .*{web}\.py:\d+ and at .*{other}\.py"):
        mw_worker(web, other, jobs, "-c1")
    mw_worker(web, jobs, "-c1")
    assert importlib.import_module(jobs).greet.submit("ada").result(PATIENCE) == "hi ada"


def test_same_function_can_have_several_tasks(write, mw_inline):
    source = "def f(): return 1\na, b = mw.task(f), mw.task(retries=1)(f)\nc, d = exporter('csv'), exporter('csv')"
    module = importlib.import_module(write(LIBRARY + source))
    assert [each.submit().result() for each in (module.a, module.b, module.c, module.d)] == [1, 1, "csv", "csv"]


def test_module_can_be_loaded_again(write, mw_inline):
    source = LIBRARY + "@mw.task\ndef version(): return {0}\nexport = exporter({0})"
    module = importlib.import_module(write(source.format(1)))
    imported_earlier = module.version
    write("\n" + source.format(2), module.__name__)
    importlib.reload(module)
    assert [each.submit().result() for each in (module.version, module.export, imported_earlier)] == [2, 2, 2]


def test_notebook_cell_can_run_again_but_a_replaced_closure_cannot_be_submitted(mw_client):
    notebook = {"__name__": "__main__"}
    for cell in LIBRARY, "csv = exporter('old')", "csv = exporter('csv')":
        exec(cell, notebook)
    with mw.inline():
        assert notebook["csv"].submit().result() == "csv"
    exec("pdf = exporter('pdf')", notebook)
    csv = notebook["csv"]
    flow, call = mw.Workflow(), csv.options(retries=1).prepare()
    flow.add(csv)
    schedule = functools.partial(mw_client.schedules.put, "export", "@every 1h")
    uses = [csv.submit, flow.submit, lambda: mw.submit_all([call]), lambda: pickle.dumps(call)]
    for use in *uses, lambda: schedule(call), lambda: schedule(flow):
        with pytest.raises(ValueError, match="was taken by another function"):
            use()


@pytest.mark.parametrize("number", [1, 2])
def test_each_test_can_define_its_own_task(mw_inline, number):
    def define(value):
        return mw.task(lambda: value)

    assert define(number).submit().result() == number
    with pytest.raises(ValueError, match="already used"):
        define(-number)


def test_tests_can_define_their_own_tasks_under_any_main_program(mw_inline):
    def test(value):
        return mw.task(lambda: value).submit().result()

    runner = {"__name__": "__channelexec__", "test": test}  # as in a worker of pytest-xdist
    with ThreadPoolExecutor(1) as thread:  # The thread's stack does not have this test.
        thread.submit(exec, "def run(value): return test(value)\nresults = run(1), run(2)", runner).result()
    assert runner["results"] == (1, 2)


def test_module_can_override_its_own_function(write, mw_inline):
    source = "@mw.task\ndef send(): return 'real'\nreal = send\nif True:\n  @mw.task\n  def send(): return 'fake'"
    module = importlib.import_module(write(LIBRARY + source))
    assert module.send.submit().result() == "fake"
    with pytest.raises(ValueError, match="was taken by another function"):
        module.real.submit()


def test_task_that_a_failure_hook_has_overridden_cannot_be_submitted(write, mw_inline):
    source = "@mw.task\ndef a(f): pass\nfirst = a\n@mw.failure_hook\ndef a(f): pass"
    module = importlib.import_module(write(LIBRARY + source))
    with pytest.raises(ValueError, match="was taken by another function"):
        module.first.submit(1)


def test_executor_can_pickle_a_task(mw_inline):
    @mw.task
    def double(n):
        return 2 * n

    with mw.Executor() as pool:
        assert pool.submit(lambda: double.submit(double(1)).result()).result() == 4


def test_shared_decorator_has_defaults(mw_inline):
    shared = mw.task(retries=2, retry_on=OSError, labels={"team": "shop"})

    @shared(retries=1)
    def flaky():
        raise OSError(mw.current_job().attempt, mw.current_job().labels["team"])

    assert flaky.submit().exception().remote_message == "[Errno 2] shop"


def test_name_that_no_worker_has_is_reported_once(cluster, caplog):
    name = uuid.uuid4().hex
    for handler in "tasks.add", name, name:
        cluster.call(handler, hold=True).cancel()
    eventually(lambda: name in caplog.text)
    assert caplog.text.count(f"no running worker has {name}") == 1 and "tasks.add" not in caplog.text
