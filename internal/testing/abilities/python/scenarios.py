"""Runs the scenario that the argument names, and prints its observation. Without an argument, lists the scenarios."""

import contextlib
import json
import os
import sys
import time
import urllib.request
from collections.abc import Callable
from typing import TypeVar

import mwqueue as mw

import tasks

T = TypeVar("T")
Scenario = Callable[[], object]

scenarios: dict[str, Scenario] = {}


def scenario(ability: str) -> Callable[[Scenario], Scenario]:
    return lambda function: scenarios.setdefault(ability, function)


def poll(read: Callable[[], T | None]) -> T:
    while (value := read()) is None:
        time.sleep(0.02)
    return value


def rejection(request: Callable[[], object]) -> mw.APIError | None:
    try:
        request()
    except mw.APIError as error:
        return error
    return None


@scenario("Typed tasks and results")
def results() -> object:
    return tasks.double.submit(21).result()


@scenario("Batches")
def batches() -> object:
    return mw.gather(mw.submit_all(tasks.double.prepare(n) for n in [1, 2, 3]))


@scenario("Job arrays")
def arrays() -> object:
    return list(tasks.double.map([1, 2, 3]))


@scenario("Workflows")
def workflows() -> object:
    flow = mw.Workflow("sum")
    doubled = flow.map(tasks.double, [1, 2, 3])
    total = flow.add(tasks.total, doubled.output)
    return flow.submit()[total].result()


@scenario("Results of dependencies")
def dependency_results() -> object:
    doubled = tasks.double.options(name="double").submit(21)
    failed = tasks.give_up.options(name="failed").submit()
    return tasks.read_after.options(after_any=[doubled, failed]).submit().result()


@scenario("Shell commands")
def commands() -> object:
    command = mw.default_client().command("echo $((2 * 21))")
    command.result()
    return command.logs()


@scenario("Recurring tasks")
def recurring_tasks() -> object:
    order = tasks.order.submit()
    mw.default_client().schedules.put("approver", "@every 1s", tasks.approve.prepare(order.id))
    result = order.result()
    mw.default_client().schedules.delete("approver")
    return result


@scenario("Transactional enqueue")
def transactional_enqueue() -> object:
    import django
    from django.conf import settings
    from django.core.management import call_command
    from django.db import transaction
    from mwqueue import outbox

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    settings.configure(INSTALLED_APPS=["mwqueue.outbox"], DATABASES={"default": database})
    django.setup()
    call_command("migrate", verbosity=0)

    def enqueue(*, rollback: bool) -> mw.Handle[int]:
        with transaction.atomic():
            key = outbox.enqueue(tasks.double.prepare(21))
            transaction.set_rollback(rollback)
        return tasks.double.attach(f"key={key}")

    rolled_back = enqueue(rollback=True)
    committed = enqueue(rollback=False)
    outbox.flush()
    missing = isinstance(rejection(rolled_back.status), mw.NotFound)
    return {"committed": committed.result(), "rolledBackExists": not missing}


@scenario("Idempotency keys")
def idempotency_keys() -> object:
    once = tasks.double.options(key="once")
    first, second = once.submit(1), once.submit(1)
    error = rejection(lambda: once.submit(2))
    return {"otherArgumentsRejected": isinstance(error, mw.KeyUsed), "sameTask": first.id == second.id}


@scenario("Find a task by its key")
def find_by_key() -> object:
    submitted = tasks.order.options(key="order/17").submit()
    found = tasks.order.attach("key=order/17")
    published = poll(found.published_state)
    found.send("approval", "ada")

    other = tasks.double.options(key="other", delay="1h").submit(1)
    tasks.double.attach("key=other").cancel()
    return {
        "other": other.status().state,
        "published": published,
        "result": found.result(),
        "sameID": found.status().id == submitted.id,
    }


@scenario("List tasks")
def list_tasks() -> object:
    tasks.listed.submit(1).result()
    tasks.listed.submit(2).result()
    tasks.double.submit(3).result()
    tasks.listed.options(delay="1h").submit(4)
    return [task.result() for task in reversed(tasks.listed.tasks("done"))]


@scenario("List tasks by label and time")
def list_tasks_by_label_and_time() -> object:
    labels = {"tenant": "acme"}
    tasks.listed.options(delay="1h", labels=labels).submit(5)
    tasks.listed.options(delay="1h", labels={"tenant": "other"}).submit(6)
    earlier, recent = tasks.listed.tasks(labels=labels, until="1h"), tasks.listed.tasks(labels=labels, since="1h")
    return {"earlier": len(earlier), "recent": len(recent)}


@scenario("Progress and cancellation")
def progress_and_cancellation() -> object:
    task = tasks.block.submit()
    progress = poll(task.progress)
    task.cancel()
    return [progress.fraction, progress.text, task.status().state]


@scenario("Cancel unless running")
def cancel_unless_running() -> object:
    running, delayed = tasks.block.submit(), tasks.block.options(delay="1h").submit()
    poll(running.progress)
    cancelled = [task.cancel(unless_running=True) for task in (running, delayed)]
    running.cancel()
    return cancelled


@scenario("Cancel a task with its descendants")
def cancel_tree() -> object:
    tasks.block.options(delay="1h").submit()
    task = tasks.supervise.submit()
    children = poll(lambda: tasks.block.tasks(parent=task.id) or None)
    task.cancel(tree=True)
    return {"child": children[0].status().state, "children": len(children), "parent": task.status().state}


@scenario("Read a task's logs")
def logs() -> object:
    task = tasks.double.submit(21)
    task.result()
    return task.logs()


@scenario("Set limits")
def limits() -> object:
    error = rejection(lambda: mw.default_client().set_limit("database", 1))
    mw.Client(token=os.environ["ADMIN_TOKEN"]).set_limit("database", 1)
    task = tasks.double.options(need={"database": 1}).submit(21)  # It can run only if the limit exists.
    return {"result": task.result(), "statusForUser": error and error.status}


@scenario("Retries")
def retries() -> object:
    task = tasks.give_up.submit()
    task.exception()
    status = task.status()
    return {"attempts": status.attempts, "state": status.state}


@scenario("Continue a failed task")
def continue_task() -> object:
    first, second = tasks.fail_once.submit(), tasks.fail_once.submit()
    first.exception()
    second.exception()
    return [first.retry().result(), second.resume().result()]


@scenario("Start a task over")
def start_over() -> object:
    task = tasks.fail_once.submit()
    task.exception()
    again = task.retry(from_start=True)
    again.exception()
    return again.status().state


@scenario("Automatic child reuse")
def child_reuse() -> object:
    return tasks.parent.submit().result()


@scenario("Durable functions")
def durable_functions() -> object:
    return tasks.nap.submit().result()


@scenario("Batches in durable functions")
def durable_batches() -> object:
    return tasks.fan_out.submit([1, 2, 3]).result()


@scenario("Named child calls")
def named_child_calls() -> object:
    return tasks.named_child.submit().result()


@scenario("Messages")
def messages() -> object:
    order = tasks.order.submit()
    order.send("approval", "ada")
    return order.result()


@scenario("Published state")
def published_state() -> object:
    order = tasks.order.submit()
    before = poll(order.published_state)
    order.send("approval", "ada")
    order.result()
    return [before, order.published_state()]


@scenario("Streams")
def streams() -> object:
    def describe(item: mw.StreamItem) -> str:
        step = f" {item.step}/{item.try_}" if item.step else ""
        return "gap" if item.gap else f"{item.attempt}{step}: {item.value}"

    handle = tasks.narrate.submit()
    items = list(handle.stream())
    gap = next(item for item in items if item.gap)
    return [*map(describe, items), "after the gap", *map(describe, handle.stream(gap.cursor))]


@scenario("Handler name in a job")
def handler_name() -> object:
    return tasks.own_name.submit().result()


@scenario("Submit hooks")
def submit_hooks() -> object:
    @mw.before_submit
    def add_note(pending: mw.PendingSubmit) -> None:
        pending.labels["note"] = f"submitting {pending.handler}"

    return tasks.read_note.submit().result()


@scenario("Middleware")
def middleware() -> object:
    return tasks.read_tenant.options(labels={"tenant": "acme"}).submit().result()


@scenario("OpenTelemetry")
def opentelemetry() -> object:
    from opentelemetry import trace

    tasks.enable_opentelemetry()
    unique_ids = set()
    for _ in range(2):
        with trace.get_tracer("shop").start_as_current_span("request"):
            unique_ids.add(tasks.double.options(unique="opentelemetry", delay="1h").submit(1).id)
            same_trace = tasks.opentelemetry_trace_id.submit().result() == tasks.opentelemetry_trace_id()
    return {"sameTrace": same_trace, "sameUniqueTask": len(unique_ids) == 1}


@scenario("Sentry")
def sentry() -> object:
    import sentry_sdk

    tasks.enable_sentry()
    unique_ids = set()
    for _ in range(2):
        with sentry_sdk.start_transaction(name="request") as request:
            unique_ids.add(tasks.double.options(unique="sentry", delay="1h").submit(1).id)
            same_trace = tasks.sentry_trace_id.submit().result() == request.trace_id
    return {"sameTrace": same_trace, "sameUniqueTask": len(unique_ids) == 1}


@scenario("Workers that survive a proxy outage")
def proxy_outage() -> object:
    tasks.double.submit(1).result()  # The worker has registered.
    urllib.request.urlopen(os.environ["OUTAGE_URL"]).close()
    return tasks.double.submit(21).result()


@scenario("Unit tests without a server")
def unit_tests() -> object:
    with mw.inline(), contextlib.redirect_stdout(sys.stderr):
        return tasks.double.options(delay="5m").submit(21).result()


if len(sys.argv) == 1:
    print("\n".join(scenarios))
else:
    print(json.dumps(scenarios[sys.argv[1]](), separators=(",", ":"), sort_keys=True))
