"""The inline mode, which runs tasks in the calling thread."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import uuid
from collections.abc import Generator, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor

from . import _pickled
from ._attempt import Attempt
from ._client import Client, set_default_client
from ._codec import encode
from ._errors import Error, KeyUsed, NotFound
from ._http import Document, Transport
from ._job import Job, handlers
from ._submit_hooks import run_hooks

_MAX_SNOOZES = 1000


def _resolved(value: Document) -> Future[Document]:
    future: Future[Document] = Future()
    future.set_result(value)
    return future


class _InlineBackend:
    def __init__(self) -> None:
        self._numbers = itertools.count()
        self._tasks: dict[str, Document] = {}  # references with their outcomes, by ID
        self._keys: dict[str, tuple[Document, Document]] = {}

    @property
    def http(self) -> Transport:
        raise Error("this operation needs a cluster, but the inline mode is active; use the mw_client fixture")

    def submit(self, requests: Sequence[Document]) -> list[Future[Document]]:
        return [_resolved(self._run_once(json.loads(encode(request)))) for request in requests]

    def submit_one(self, request: Document) -> Document:
        return self.submit([request])[0].result()

    def wait(self, ref: Document, timeout: float | None) -> Document:
        return self.watch([ref])[0].result()

    def submit_workflow(self, request: Document) -> Document:
        steps: dict[str, Document] = {}
        labels = run_hooks(request).get("label", {})
        tasks = json.loads(encode(request["tasks"]))  # Dependencies come first.
        if any(step.get("if") for step in tasks.values()):
            raise Error("the inline mode cannot evaluate the option if_; use the mw_client fixture")
        ordinary = [name for name, step in tasks.items() if not step.get("finally")]
        for name, step in sorted(tasks.items(), key=lambda entry: bool(entry[1].get("finally"))):
            if step.get("finally"):
                step["after-any"] = [*step.get("after-any", ()), *ordinary]
            steps[name] = self._run({**step, "label": labels | step.get("label", {})}, steps, name)
        failed = [step for step in steps.values() if step["outcome"]["state"] == "failed" and not step["may_fail"]]
        ref = self._store(failed[0]["outcome"] if failed else {"state": "done"})
        if failed:
            self._run_failure_hook({**request, "label": labels}, ref, failed[0])
        return {**ref, "tasks": steps}

    def watch(self, refs: Sequence[Document]) -> list[Future[Document]]:
        return [_resolved(self._find(ref["id"])["outcome"]) for ref in refs]

    def count(self, ref: Document) -> int:
        return len(self._find(ref["id"]).get("rows", ()))

    def elements(self, ref: Document, ordered: bool) -> Generator[Document, None, None]:
        yield from self._find(ref["id"])["rows"]

    def repaired(self, ref: Document) -> Document | None:
        return None

    def close(self) -> None:
        pass

    def _find(self, task_id: str) -> Document:
        if task_id not in self._tasks:
            raise NotFound(f"{task_id} does not exist", "no_task", 404)
        return self._tasks[task_id]

    def _store(self, outcome: Document) -> Document:
        ref: Document = {"id": f"task-{next(self._numbers):010d}", "outcome": outcome}
        self._tasks[ref["id"]] = ref
        return ref

    def _run_once(self, request: Document) -> Document:
        final = run_hooks(request)
        if "key" not in request:
            return self._run(final, {})
        if request["key"] not in self._keys:
            self._keys[request["key"]] = request, self._run(final, {})
        first, ref = self._keys[request["key"]]
        if first != request:
            raise KeyUsed(f"the key {request['key']!r} belongs to {ref['id']}, which differs", "key_used", 409)
        return ref

    def _run(self, request: Document, steps: dict[str, Document], name: str | None = None) -> Document:
        ref = self._run_task(request, steps)
        ref |= {"name": name, "handler": request["handler"], "may_fail": bool(request.get("allow-failure"))}
        if ref["outcome"]["state"] == "failed":
            self._run_failure_hook(request, ref, ref)
        return ref

    def _run_failure_hook(self, request: Document, ref: Document, failed: Document) -> None:
        """Run the hook of a task or workflow. `failed` is that task, or the workflow's failed step."""
        if not (hook := request.get("on-failure-handler")):
            return
        cause = {**failed["outcome"].get("last", {}), "id": failed["id"], "handler": failed["handler"]}
        if row := next((row for row in failed.get("rows", ()) if row["state"] == "failed"), None):
            cause |= {**row["record"], "id": f"{failed['id']}.{row['element']}", "item": row["value"]}
        ended = {"handler": request.get("handler", ""), "cause": cause}
        ended |= {"payload": request["run"]} if "run" in request else {}
        env = {
            "MW_ENDED_ID": ref["id"],
            "MW_ENDED_STATE": "failed",
            "MW_ENDED_ATTEMPTS": str(ref["outcome"].get("attempts", 1)),
            "MW_ENDED_STEP": failed["name"] or "",
        }
        self._run_task({"handler": hook, "env": env, "label": request.get("label", {}), "ended": ended}, {})

    def _run_task(self, request: Document, steps: dict[str, Document]) -> Document:
        if request.get("handler") == _pickled.HANDLER:
            _pickled.register()
        if request.get("handler") not in handlers:
            raise Error("the inline mode runs only the Python functions that this process has imported")
        ref, after, runs = self._store({"state": "skipped"}), [], True
        for field in "after", "after-any", "after-failed", "each-from":
            for name in request.get(field, ()):
                source = steps.get(name) or self._find(name)
                state = source["outcome"]["state"]
                if field == "after" and state == "failed" and source.get("may_fail"):
                    state = "done"
                runs &= field == "after-any" or state == ("failed" if field == "after-failed" else "done")
                after.append(_dependency(source))
        job: Document = {
            "task": ref["id"],
            "handler": request["handler"],
            "env": request.get("env", {}),
            "labels": request.get("label", {}),
            "after": after,
            "ended": request.get("ended", {}),
        }
        job["queue"], values = request.get("queue", "default"), request.get("values")
        if "each-from" in request:
            values = json.loads(after[-1]["result"]) if runs else [None]
        if values is None:
            if runs:
                ref["outcome"] = _run_job({**job, "payload": request.get("run")}, request.get("retries", 0))
            return ref
        ref["rows"], ref["count"] = [], len(values)
        for position, value in enumerate(values):
            element = {**job, "payload": value, "index": position + 1}
            outcome: Document = (
                _run_job(element, request.get("retries", 0)) if runs else {"state": "skipped", "last": {}}
            )
            row: Document = {
                "position": position,
                "element": position + 1,
                "state": outcome["state"],
                "value": value,
                "record": outcome["last"],
            }
            ref["rows"].append({**row, "result": outcome["last"].get("result")})
        ref["outcome"] = {"state": next((row["state"] for row in ref["rows"] if row["state"] != "done"), "done")}
        return ref


def _dependency(ref: Document) -> Document:
    fields = {"task": ref["id"], "name": ref.get("name"), "result": ref["outcome"].get("last", {}).get("result")}
    return {**fields, "elements": ref["rows"]} if "rows" in ref else fields


def _run_job(job: Document, retries: int) -> Document:
    """Run a job with its retries, without any delays, and return its outcome."""
    key = str(uuid.uuid4())
    for number in range(1, retries + _MAX_SNOOZES):
        fields: Document = {**json.loads(encode(job)), "attempt": number, "fence": number, "idempotency_key": key}
        attempt = Attempt(Job(fields, lambda fraction, text: None))
        if attempt.is_async:
            with ThreadPoolExecutor(1) as thread:  # The calling thread may be running an event loop.
                report = thread.submit(asyncio.run, attempt.arun()).result()
        else:
            report = attempt.run()
        if report.get("error", "").startswith("KeyboardInterrupt:"):
            raise KeyboardInterrupt
        if report["outcome"] == "failed" and retries > 0 and not report.get("permanent"):
            retries -= 1
        elif report["outcome"] != "snoozed":
            return {"state": report["outcome"], "last": report, "attempts": number}
    raise Error(f"{job['handler']} snoozed {_MAX_SNOOZES} times; the inline mode does not wait between attempts")


class _InlineClient(Client):
    def __init__(self) -> None:
        self._own_backend, self._follows_attempt = _InlineBackend(), False


@contextlib.contextmanager
def inline() -> Iterator[Client]:
    """Run submitted functions immediately in this process, for unit tests.

    Arguments, results and errors are encoded as on a cluster, and middleware and retries apply.
    Delays, timeouts and resource options are ignored.
    """
    client = _InlineClient()
    previous = set_default_client(client)
    try:
        yield client
    finally:
        set_default_client(previous)
