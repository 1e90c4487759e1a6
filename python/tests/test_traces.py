"""A trace never changes the result of a submit."""

import pytest
import traced_tasks as tasks
from support import PATIENCE

import mwqueue as mw
from mwqueue._context import monitoring


@pytest.fixture(scope="module")
def worker(mw_dev):
    with mw_dev.worker("traced_tasks", "--queue=default") as started:
        yield started


@pytest.fixture
def cluster(mw_client, worker):
    return mw_client


@pytest.fixture
def sources():
    yield monitoring.trace_sources
    monitoring.trace_sources.clear()


def test_children_are_reused_after_tracing_is_switched_on(cluster):
    assert tasks.parent.submit().result(PATIENCE) == [{}] * 4


def test_journal_entries_match_after_tracing_is_switched_on(anywhere):
    assert tasks.durable_parent.submit().result(PATIENCE) == [{}] * 4


def test_the_callers_own_trace_labels_are_not_compared(anywhere, queue):
    task = tasks.labels.options(key=queue)
    first = task.options(labels={"trace/id": "1"}).submit()
    assert task.options(labels={"trace/id": "2"}).submit().id == task.submit().id == first.id
    with pytest.raises(mw.KeyUsed):
        task.options(labels={"tenant": "acme"}).submit()


def test_invalid_headers_are_dropped(anywhere, sources, caplog):
    headers = {"user name": "ada", "ü": "1", "n" * 58: "1", "line": "a\nb", "number": 1, "own": "theirs", "b3": "1"}
    sources.extend([lambda: 1 / 0, lambda: headers])
    handle = tasks.labels.options(labels={"trace/own": "mine"}).submit()
    assert handle.result(PATIENCE) == {"trace/own": "mine", "trace/b3": "1"}
    assert "ZeroDivisionError" in caplog.text


def test_traceparent_is_dropped_last(anywhere, sources):
    sources.append(lambda: {"baggage": "a=1", "traceparent": "00"})
    own = {f"n{n}": "x" for n in range(31)}
    assert tasks.labels.options(labels=own).submit().result(PATIENCE) == own | {"trace/traceparent": "00"}
