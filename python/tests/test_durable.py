"""Steps, sleep and messages. Most tests run in both pools and in the inline mode, which must behave alike."""

import contextlib
import http.client
import http.server
import os
import threading

import durable_tasks as tasks
import pytest
from support import PATIENCE, eventually, run

import mwqueue as mw
from mwqueue.testing import Worker, find_mw, skip_sleep

POOLS = "process", "thread"


@pytest.fixture(scope="module", params=[*POOLS, "inline"])
def worker(request):
    if request.param == "inline":
        yield None
        return
    arguments = "durable_tasks", "-c1", f"--pool={request.param}", "--queue=default"
    with request.getfixturevalue("mw_dev").worker(*arguments) as started:
        yield started


@pytest.fixture
def client(worker, request):
    return request.getfixturevalue("mw_client" if worker else "mw_inline")


@pytest.fixture
def path(tmp_path):
    (tmp_path / "effects").touch()
    return tmp_path / "effects"


def effects(path):
    return sorted(path.read_text().split())


def wait_until_suspended(handle, awaits):
    eventually(lambda: handle.status().details.get("last", {}).get("awaits") == awaits)


def run_order(task, path, is_remote):
    handle = task.submit(path)
    if is_remote:
        wait_until_suspended(handle, "receive:approval#1")
    mw.send(handle.id, "approval", tasks.receipt())
    if is_remote:
        wait_until_suspended(handle, "sleep:month#1")
    assert not handle.done()
    return handle


@pytest.mark.parametrize("task", [tasks.order, tasks.async_order])
def test_order(client, worker, path, task, mw_skip_sleep):
    mw_skip_sleep(handle := run_order(task, path, worker))
    assert handle.result(PATIENCE) == ["charge-0", "charge-1", True, "ship"]
    assert effects(path) == ["charge-0", "charge-1", "ship"]
    assert not worker or handle.id not in worker.log()
    with pytest.raises(mw.APIError) as error:
        handle.send("approval")
    assert error.value.code == "finished"


def test_skip_sleep_directly_after_a_send_skips_the_next_wait(client, path):
    for _ in range(5):
        handle = tasks.order.submit(path)
        handle.send("approval", tasks.receipt())
        skip_sleep(handle)
        handle.result(PATIENCE)


def test_a_replay_returns_the_same_types(client):
    skip_sleep(handle := tasks.typed.submit())
    handle.result(PATIENCE)


@pytest.mark.parametrize("then", ["return", "raise"])
def test_a_suspension_cannot_be_swallowed(client, path, then):
    skip_sleep(handle := tasks.swallow.submit(path, then))
    assert (handle.result(PATIENCE), effects(path)) == ("slept", [])


def test_a_concurrent_step_is_stored_before_the_suspension(client, path):
    skip_sleep(handle := tasks.sleep_beside_a_step.submit(path))
    handle.result(PATIENCE)
    assert effects(path) == ["started"]


def test_a_retry_loop_replays_its_exceptions(client, path):
    skip_sleep(handle := tasks.retry_loop.submit(path))
    handle.result(PATIENCE)
    assert effects(path) == ["0", "1", "2"]


def test_a_retry_repeats_only_the_failed_step(client, path):
    tasks.flaky.submit(path).result(PATIENCE)
    assert effects(path) == ["first", "second", "second"]


def test_messages_sent_before_the_wait_are_queued_per_topic(client):
    handle = tasks.read_later.submit(5)
    handle.send("other", 0, key="a")
    for value, key in (1, "a"), (1, "a"), (2, None), (2, None), ("x" * 100_000, None):
        handle.send("inbox", value, key=key)
    with pytest.raises(mw.APIError, match="key"):
        handle.send("inbox", 3, key="a")
    skip_sleep(handle)
    assert handle.result(PATIENCE) == [1, 2, 2, "x" * 100_000, "timeout"]


def test_a_timeout_is_replayed_although_a_message_has_arrived(client):
    skip_sleep(handle := tasks.wait_twice.submit("1h"))
    handle.send("inbox", "late")
    handle.send("continue")
    assert handle.result(PATIENCE) == ["timeout", "late"]


def test_a_null_message_is_not_a_timeout(client):
    handle = tasks.wait_twice.submit("1h")
    handle.send("inbox", None)
    handle.send("continue")
    assert handle.result(PATIENCE) == [None, "timeout"]


def test_a_message_that_races_the_timer_is_received_once(client, worker):
    for milliseconds in range(0, 30, 3):
        handle = tasks.wait_twice.submit(milliseconds / 1000)
        if worker:
            eventually(lambda id=handle.id: client.request("GET", f"/v1/tasks/{id}/journal")["entries"])
        handle.send("inbox", "message")
        handle.send("continue")
        assert sorted(handle.result(PATIENCE)) == ["message", "timeout"]


def test_code_changes_during_a_sleep(client, path):
    handle = tasks.changing.submit(path)
    eventually(lambda: "b" in effects(path))
    path.with_suffix(".new").touch()
    skip_sleep(handle)
    assert (handle.result(PATIENCE), effects(path)) == (["b", "a"], ["a", "added", "b", "removed"])


def test_a_replay_repeats_neither_children_nor_messages(client, path):
    reader = tasks.read_later.submit(2)
    skip_sleep(handle := tasks.parent.submit(path, reader.id))
    assert handle.result(PATIENCE)
    skip_sleep(reader)
    assert (reader.result(PATIENCE), effects(path)) == (["hello", "timeout"], ["child", "child"])


def test_an_unrelated_error_does_not_repeat_a_caught_step(client, path):
    tasks.unrelated_error.submit(path).result(PATIENCE)
    assert effects(path) == ["charge", "invoice", "unrelated", "unrelated"]


def test_a_suspension_does_not_repeat_a_failed_child(client, path):
    skip_sleep(handle := tasks.sleep_after_a_failed_child.submit(path))
    assert (handle.result(PATIENCE), effects(path)) == (True, ["child"])


def test_a_resume_repeats_neither_children_nor_messages(mw_worker, queue, path):
    mw_worker("durable_tasks", "-c1", "--pool=thread", f"--queue={queue}")
    reader = tasks.read_later.options(queue=queue).submit(2)
    first = tasks.resumed_parent.options(queue=queue).submit(path, reader.id)
    assert "declined" in str(first.exception(PATIENCE))
    resumed = tasks.resumed_parent.attach(run(find_mw(), "resume", first.id).strip())
    resumed.result(PATIENCE)
    skip_sleep(reader)
    assert (reader.result(PATIENCE), effects(path)) == (["hello", "timeout"], ["child", "ship", "ship"])


@pytest.mark.parametrize("call", ["step", "sleep", "receive"])
@pytest.mark.parametrize("task", [tasks.undeclared, tasks.async_undeclared])
def test_a_call_without_the_declaration_fails_even_if_it_is_caught(client, path, task, call):
    assert "durable=True" in str(task.submit(path, call).exception(PATIENCE))
    assert effects(path) == ["attempt"]


def test_a_resume_after_the_declaration_repeats_neither_children_nor_messages(mw_dev, mw_client, queue, path):
    arguments = ["durable_tasks", "-c1", "--pool=thread", f"--queue={queue}"]
    reader = tasks.read_later.options(queue=queue).submit(2)
    with Worker(arguments, mw_dev.env):
        first = tasks.declared_later.options(queue=queue).submit(path, reader.id)
        assert "durable=True" in str(first.exception(PATIENCE))
    with Worker(arguments, mw_dev.env | {"DECLARE": "1"}):
        first.resume().result(PATIENCE)
        skip_sleep(reader)
        assert (reader.result(PATIENCE), effects(path)) == (["hello", "timeout"], ["child", "ship"])


def test_children_with_order_keys_do_not_deadlock(mw_worker, queue, path):
    mw_worker("durable_tasks", "-c1", "--pool=thread", f"--queue={queue}")
    handle = tasks.wait_in_order.options(queue=queue, order_key=queue).submit(path.with_suffix(".other"), queue)
    assert handle.result(PATIENCE) == [True, True, True, True, "child"]
    assert "declined" in tasks.wait_for_a_blocker.options(queue=queue).submit(path, queue, snooze=True).result(PATIENCE)
    first, second = effects(path.with_suffix(".children"))
    assert first == second


@pytest.mark.parametrize("order_continue", [False, True])
def test_the_new_child_of_a_retry_follows_the_failed_child_in_order(mw_worker, queue, path, order_continue):
    mw_worker("durable_tasks", "-c1", "--pool=thread", f"--queue={queue}")
    handle = tasks.wait_for_a_blocker.options(queue=queue).submit(path, queue, order_continue=order_continue)
    children = path.with_suffix(".children")
    eventually(lambda: children.exists() and len(effects(children)) == 2)
    failed, new = effects(children)
    assert failed != new
    if not order_continue:
        eventually(lambda: "is blocked by task" in run(find_mw(), "explain", new))
        run(find_mw(), "rm", failed)
    assert handle.result(PATIENCE) == "None"
    assert effects(path) == ["child", "child"]


def test_misuse(client):
    for case, message in {
        "nested": "inside the step 'outer'",
        "called": "pass the function itself",
        "coroutine": "astep",
        "unencodable": "cannot store the result of step 'object'",
        "undeclared": "the return annotation of the step's function",
        "name": "1 to 200 bytes",
        "duration": "invalid duration",
    }.items():
        assert message in str(tasks.misuse.submit(case).exception(PATIENCE))
    assert "at-most-once" in str(tasks.misuse.options(at_most_once=True).submit("sleep").exception(PATIENCE))
    with pytest.raises(mw.TaskFailed, match="job array"):
        list(tasks.misuse.map(["sleep"]))
    with pytest.raises(RuntimeError, match="no task is running"):
        tasks.misuse("sleep")


def test_a_caught_refusal_fails_the_task_and_repeats_no_effect(client, path):
    task = tasks.ignore_refusal.options(at_most_once=True)
    for case, message in {"nested": "inside the step", "object": "cannot store", "sleep": "at-most-once"}.items():
        assert message in str(task.submit(path, case).exception(PATIENCE))
    assert effects(path) == ["nested", "object"]


def test_inline_waits_skip_time_but_not_a_missing_message(mw_inline, path):
    handle = tasks.order.submit(path)
    with pytest.raises(mw.Error, match="topic 'approval'"):
        handle.result()
    handle.send("approval")
    assert handle.result()[-1] == "ship"
    flow = mw.Workflow()
    step = flow.add(tasks.read_later, 1)
    assert flow.submit()[step].result() == ["timeout"]


@pytest.mark.parametrize("pool", POOLS)
def test_crash_cancel_and_the_cli(mw_worker, queue, path, pool):
    mw_worker("durable_tasks", "-c1", f"--pool={pool}", f"--queue={queue}")
    tasks.flaky.options(queue=queue).submit(path, crash=True).result(PATIENCE)
    assert effects(path) == ["first", "second", "second"]

    handle = tasks.wait_twice.options(queue=queue).submit("1h")
    run(find_mw(), "send", handle.id, "inbox", "yes")
    wait_until_suspended(handle, "receive:continue#1")
    handle.send("continue")
    assert handle.result(PATIENCE) == ["yes", "timeout"]

    handle = tasks.busy.options(queue=queue).submit(path)
    eventually(lambda: "tick" in effects(path))
    assert handle.cancel() and handle.exception(PATIENCE).state == "cancelled"


@contextlib.contextmanager
def lossy_master(url, seen):
    """Yield the URL of a proxy that forwards every request, but drops the first reply to each journal request."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            upstream = http.client.HTTPConnection(url.removeprefix("http://"))
            with contextlib.suppress(OSError), contextlib.closing(upstream):
                upstream.request(self.command, self.path, body, dict(self.headers))
                response = upstream.getresponse()
                data, request = response.read(), (os.path.basename(self.path), body)
                if request[0] in ("journal", "entries", "messages") and request not in seen:
                    seen.add(request)
                    return
                self.send_response_only(response.status)
                self.send_header("Mw-Master", response.getheader("Mw-Master"))
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

        do_GET = do_POST = do_DELETE = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_lost_replies_and_failover(mw_dev, mw_client, queue, path):
    seen = set()
    with lossy_master(mw_dev.url, seen) as first, lossy_master(mw_dev.url, seen) as second:
        urls = f"{first},{second}"
        with Worker(["durable_tasks", "-c1", f"--queue={queue}"], mw_dev.env | {"MW_URL": urls}):
            skip_sleep(handle := run_order(tasks.order.options(queue=queue), path, is_remote=True))
            handle.result(PATIENCE)
            assert effects(path) == ["charge-0", "charge-1", "ship"]
            reader = tasks.read_later.options(queue=queue).submit(3)
            for value in 1, 2:
                mw.Client(urls, mw_dev.token).attach(reader.id).send("inbox", value)
            skip_sleep(reader)
            assert reader.result(PATIENCE) == [1, 2, "timeout"]
    assert {route for route, _ in seen} == {"journal", "entries", "messages"}


@pytest.mark.parametrize(("key", "target"), [("order 9&", "key=order 9&"), ("mw-outbox-9", "mw-outbox-9")])
def test_send_to_an_idempotency_key(mw_client, key, target):
    with pytest.raises(mw.NotFound):
        mw.send(target, "approval")
    handle = mw_client.command("true", key=key, queue="unserved", hold=True)
    mw.send(target, "approval")
    assert mw_client.request("GET", f"/v1/tasks/{handle.id}/journal")["unread_topics"] == ["approval"]
    handle.cancel()
