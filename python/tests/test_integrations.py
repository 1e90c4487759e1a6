"""Sentry and OpenTelemetry in real workers."""

import json
import os
import subprocess
import sys

import pytest
from support import PATIENCE, code_blocks, eventually, run

import mwqueue as mw
from mwqueue.testing import find_mw


@pytest.fixture(autouse=True)
def environment(mw_client, tmp_path, monkeypatch):
    monkeypatch.setenv("RECORDS", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(filter(None, sys.path)))
    for name in [name for name in os.environ if name.startswith(("SENTRY_", "OTEL_"))]:
        monkeypatch.delenv(name)


def read(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


@pytest.mark.parametrize("pool", ["process", "thread"])
@pytest.mark.usefixtures("patient_flush")
def test_events_and_spans(mw_worker, mw_client, mw_dev, queue, tmp_path, pool):
    def call(name, payload=None, **options):
        return mw_client.call(f"monitored_tasks.{name}", payload or {}, queue=queue, **options)

    def finished(handle):
        handle.exception(PATIENCE)
        return handle.id

    subprocess.run([find_mw(), "secret", "set", queue], input=b"hunter2-hunter2", env=mw_dev.env, check=True)
    parties = 2 if pool == "thread" else 1
    worker = mw_worker("monitored_tasks", "-q", queue, f"--pool={pool}", f"-c{parties}", "--grace=3600")
    users = {finished(call("fail", {"user": user})): user for user in ("ada", None, "bob")}
    together = {call("fail_together", {"user": user, "parties": parties}): user for user in ("cy", "di")}
    users |= {finished(handle): user for handle, user in together.items()}
    cancelled, paused = finished(call("await_cancelled")), finished(call("retry_and_snooze", retries=1))
    leaked = finished(call("leak", secrets={"TOKEN": queue}))
    slow = finished(call("slow", {"user": "eve"}, timeout=2))
    expiring = call("fail", {"user": "flo"}, retries=5, backoff="2h", expire="1h")
    eventually(lambda: "last" in expiring.status().details)
    expiring.cancel()
    users[expiring.id] = "flo"
    worker.process.terminate()
    assert worker.process.wait(PATIENCE) == 0

    records, spans = read(tmp_path / "sentry"), read(tmp_path / "spans")
    events = [event for event in records if event.get("type") != "transaction"]
    assert sorted(event["tags"]["mw.task_id"] for event in events) == sorted([*users, cancelled, leaked, slow])
    events = {event["tags"]["mw.task_id"]: event for event in events}

    def transactions_of(task):
        return [r["contexts"]["trace"] for r in records if "spans" in r and r["tags"]["mw.task_id"] == task]

    def spans_of(task):
        return [span for span in spans if span["attributes"]["messaging.message.id"] == task]

    for task, user in users.items():
        event, (transaction,), (span,) = events[task], transactions_of(task), spans_of(task)
        assert event.get("user", {}).get("id") == user
        assert [crumb["message"] for crumb in event["breadcrumbs"]["values"]] == ([f"serving {user}"] if user else [])
        assert event["exception"]["values"][-1]["mechanism"]["handled"] is False
        assert event["contexts"]["trace"]["span_id"] == transaction["span_id"]
        assert (transaction["status"], span["status"]["status_code"]) == ("internal_error", "ERROR")
        assert span["events"][0]["attributes"]["exception.type"] == "ValueError"
    assert events[cancelled]["exception"]["values"][-1]["type"] == "CancelledError"
    assert (events[slow]["message"], events[slow]["user"]["id"]) == ("monitored_tasks.slow timed out", "eve")
    assert spans_of(slow)[0]["attributes"]["error.type"] == "mwqueue.Stopped"
    assert [transaction["status"] for transaction in transactions_of(paused)] == ["internal_error", "ok", "ok"]
    assert [span["status"]["status_code"] for span in spans_of(paused)] == ["ERROR", "UNSET", "UNSET"]
    assert "hunter2" not in json.dumps([records, spans])


@pytest.mark.usefixtures("patient_flush")
def test_span_of_an_element(mw_worker, mw_dev, queue, tmp_path):
    worker = mw_worker("monitored_tasks", "-q", queue, "-c1")
    submit = [find_mw(), "submit", "--queue", queue, "--handler", "monitored_tasks.fail", "--array", "7-7"]
    subprocess.run([*submit, '{"user": null}'], env=mw_dev.env, check=False, timeout=PATIENCE)
    worker.process.terminate()
    assert worker.process.wait(PATIENCE) == 0

    (span,) = read(tmp_path / "spans")
    assert (span["attributes"]["mw.index"], span["attributes"]["mw.position"]) == (7, 6)


@pytest.mark.parametrize("pool", ["process", "thread"])
@pytest.mark.usefixtures("patient_flush")
def test_exporters_flush_before_a_kill(mw_worker, mw_client, queue, tmp_path, pool):
    mw_worker("monitored_tasks", "-q", queue, f"--pool={pool}", "-c1", "--grace=0.1")
    handle = mw_client.call("monitored_tasks.unstoppable", {}, queue=queue)
    eventually((tmp_path / "started").exists)
    handle.cancel()
    assert isinstance(handle.exception(PATIENCE), mw.TaskCancelled)
    for name in "sentry", "spans":
        eventually(lambda path=tmp_path / name: path.exists() and "before the kill" in path.read_text())


@pytest.mark.parametrize("pool", ["process", "thread"])
def test_a_trace_continues_into_the_task(mw_worker, queue, pool):
    mw_worker("monitored_tasks", "-q", queue, f"--pool={pool}", "-c1")
    run(sys.executable, "-c", f"import monitored_tasks; monitored_tasks.check_submits({queue!r})")


def test_a_trace_does_not_change_a_repeated_submit(queue):
    run(sys.executable, "-c", f"import monitored_tasks; monitored_tasks.check_repeated_submits({queue!r})")


def test_the_guides_code():
    sentry, opentelemetry = (block for block in code_blocks("docs/guides/python.md") if "mwqueue.integrations" in block)
    run(sys.executable, "-c", sentry + opentelemetry)
