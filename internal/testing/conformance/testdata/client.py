"""Performs the operations of the conformance table. Each line of stdin is a request, and gets a line on stdout."""

import json
import os
import sys
import threading
from typing import Any

import mwqueue as mw

client = mw.Client(sys.argv[1], sys.argv[2])
output_lock = threading.Lock()


def submit(spec: dict[str, Any]) -> str:
    options: dict[str, Any] = {"unique": spec["key"], "join": True} if spec.get("unique") else {"key": spec["key"]}
    options |= {name: spec[name] for name in ("name", "queue", "delay") if name in spec}
    options |= {"hold": spec.get("held"), "after": [dependency["task"] for dependency in spec.get("after", [])]}
    return client.call(spec["handler"], spec["payload"], **options).id


def perform_on_element(op: str, path: str) -> tuple[str, str]:
    if op == "retry":
        return "ok", client.request("POST", path + "/elements/retry", {"select": "0"})["id"]
    return client.request("POST", path + "/elements/lookup", {"select": "0"})["elements"][0]["state"], ""


def perform(request: dict[str, Any]) -> tuple[str, str]:
    """Return the answer and the new task. An operation without a method uses its route."""
    op, kind, path = request["op"], request["kind"], f"/v1/tasks/{request['id']}"
    handle = client.attach_array(request["id"]) if kind == "array" else client.attach(request["id"])
    elements = {"elements": ["0"]} if kind == "element" else {}
    match op:
        case "submit-again" | "submit-other" | "submit-unique":
            return "ok", submit(request["spec"])
        case "signal":
            client.request("POST", path + "/signal", {"signal": "USR1", **elements})
        case "requeue":
            client.request("POST", path + "/signal", {"requeue": True, **elements})
        case _ if elements:
            return perform_on_element(op, path)
        case "cancel":
            return "ok" if handle.cancel() else "finished", ""
        case "cancel-tree":
            handle.cancel(tree=True)
        case "hold":
            client.request("POST", path + "/hold")
        case "release":
            handle.release()
        case "edit":
            client.request("POST", path + "/edit", {"priority": 7})
        case "edit-start":
            client.request("POST", path + "/edit", {"delay": "0s"})
        case "retry":
            return "ok", handle.retry().id
        case "resume":
            return "ok", handle.resume().id
        case "wait":
            error = handle.exception(request["seconds"])
            return error.state if error else "done", ""
        case "remove":
            client.request("DELETE", path)
        case "describe":
            return handle.status().state.replace("assigned", "running"), ""
        case _:
            raise ValueError(f"unknown operation {op}")
    return "ok", ""


def serve(request: dict[str, Any]) -> None:
    text = ""
    try:
        answer, task_id = perform(request)
    except mw.APIError as error:
        answer, task_id, text = error.code, "", str(error)
    except TimeoutError as error:
        answer, task_id, text = "pending", "", str(error)
    except Exception as error:
        answer, task_id, text = "unclear", "", repr(error)
    with output_lock:
        print(json.dumps({"cell": request["cell"], "answer": answer, "id": task_id, "text": text}), flush=True)


for line in sys.stdin:
    threading.Thread(target=serve, args=[json.loads(line)], daemon=True).start()
os._exit(0)  # Some calls never return.
