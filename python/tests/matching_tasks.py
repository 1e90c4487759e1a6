"""The tasks of test_matching.py. Each makes the calls `before` in its first attempt, and `after` in a replay."""

import contextlib
import time
from datetime import UTC, date, datetime
from pathlib import Path

from durable_tasks import note

import mwqueue as mw

replayed = mw.task(durable=True, retries=1, backoff="1ms")

# How a step receives a one-letter item.
FORMS = {
    "text": lambda item: item,
    "dict": lambda item: {"name": item},
    "date": lambda item: date.fromordinal(ord(item)),
    "float": lambda item: ord(item) / 2,
    "bytes": str.encode,
    "timestamped": lambda item: (item, time.time(), datetime.now(UTC)),
    "time": lambda item: time.time(),
    "own ID": lambda item: (item, mw.current_job().task_id),
}


@contextlib.contextmanager
def deployment(before: str, after: str, rule: str = ""):
    """Yield the attempt's calls. The first attempt fails afterwards."""
    if mw.current_job().attempt > 1:
        with getattr(mw, rule, contextlib.nullcontext)():
            yield after.split()
        return
    yield before.split()
    mw.step("continue", lambda: None)  # Earlier failures are final.
    raise ConnectionError


@replayed
def steps(path: Path, form: str, before: str, after: str, rule: str):
    """A step fails if its item is "!"."""

    def upload(item):
        def run(_):
            if item == "!":
                raise KeyError(item)
            note(path, item)
            return item

        with contextlib.suppress(KeyError):
            return mw.step("upload", run, FORMS[form](item))
        return "failed"

    with deployment(before, after, rule) as items:
        results = [upload(item) for item in items]
    return " ".join(results)


@mw.task(durable=True)
def steps_with_own_id(path: Path):
    for item in "ab":
        mw.step("upload", lambda argument: note(path, argument[0]), FORMS["own ID"](item))
    if not (path.parent / "fixed").exists():
        raise ConnectionError


@mw.task
def child(path: Path, name: str, call_name: str = ""):
    """The parameters have the names of options."""
    note(path, name)
    return name


@replayed
def children(path: Path, before: str, after: str, rule: str):
    """A call has the form NAME=ARGUMENT, or only an argument."""
    results = []
    with deployment(before, after, rule) as calls:
        for name, _, argument in (call.rpartition("=") for call in calls):
            handle = child.options(call_name=name or None).submit(path, name=argument, call_name="argument")
            results.append(handle)
    return " ".join(mw.gather(results))


@replayed
async def groups(path: Path, kind: str, before: str, after: str):
    """Makes one named submit with several arguments."""
    named = child.options(call_name="x")
    with deployment(before, after) as items:
        if kind == "async":
            handles = [await named.asubmit(path, items[0])]
        elif kind == "batch":
            handles = mw.submit_all((child.prepare(path, item) for item in items), call_name="x")
        elif kind == "named items":
            handles = mw.submit_all(child.options(call_name=item[0]).prepare(path, item[1]) for item in items)
        elif kind == "array":
            handles = [await named.amap([path] * len(items), items)]
        else:
            workflow = mw.Workflow(call_name="x")
            step = workflow.add(child, path, items[0])
            handles = [(await workflow.asubmit())[step]]
    return "".join(["".join(await handle) for handle in handles])
