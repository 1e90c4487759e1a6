"""Performs the rows of the axis of faults. Each line of stdin is a call, and gets a line on stdout."""

import json
import sys
from typing import Any

import mwqueue as mw

VARIANTS: dict[str, dict[str, Any]] = {
    "plain": {},
    "keyed": {"key": "key"},
    "key-for": {"key": "key", "key_for": "1h"},
    "unique": {"unique": "key"},
    "debounced": {"unique": "key", "debounce": "1ms"},
}


def submit(client: mw.Client, kind: str, options: dict[str, Any]) -> None:
    # The public forms of arrays and workflows take no Go handler.
    work = {"handler": "function", "queue": "active"}
    step = {**work, "run": "succeed"}
    if kind == "task":
        client.call("function", "succeed", queue="active", **options)
    elif kind == "array":
        client._submit_one({**work, **options, "values": ["succeed", "succeed"]})
    else:
        client._submit_workflow({**options, "tasks": {"a": step, "b": {**step, "after": ["a"]}}})


def perform(client: mw.Client, row: str, task_id: str) -> None:
    match row.split("-", 2):
        case ["submit", kind, variant]:
            submit(client, kind, VARIANTS[variant])
        case ["cancel", _]:
            if not client.attach(task_id).cancel():
                raise mw.APIError("the task had finished", "finished")
        case ["release", _]:
            client.attach(task_id).release()
        case ["resume", _]:
            client.attach(task_id).resume()
        case ["send", *keyed]:
            client.attach(task_id).send("topic", 1, key="key" if keyed else None)
        case ["limit", "set"]:
            client.set_limit("db", 3)
        case ["cron", "add"]:
            client.schedules.put("yearly", "0 0 1 6 *", "true")
        case ["cron", "pause"]:
            client.schedules.pause("yearly")
        case ["cron", "resume"]:
            client.schedules.resume("yearly")
        case ["cron", "rm"]:
            client.schedules.delete("yearly")
        case _:
            raise ValueError(f"unknown row {row}")


def serve(call: dict[str, Any]) -> dict[str, str]:
    try:
        with mw.Client(call["url"], call["token"], retry_for=call["retry_for"]) as client:
            perform(client, call["row"], call["id"])
    except mw.Unavailable as error:
        return {"code": "unknown_outcome", "detail": str(error)}
    except mw.APIError as error:
        return {"code": error.code, "detail": str(error)}
    return {}


for line in sys.stdin:
    print(json.dumps(serve(json.loads(line))), flush=True)
