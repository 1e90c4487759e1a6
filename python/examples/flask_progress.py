"""A Flask application that submits a task and streams its progress as server-sent events.

Run each of these commands in its own terminal, in this directory:

    mw dev
    python -m mwqueue worker flask_progress
    flask --app flask_progress run
    curl -NL -d pages=20 http://127.0.0.1:5000/reports

A real application must check that the user may read the report, because task IDs are sequential.
"""

import json
import time
from collections.abc import Iterator

from flask import Flask, Response, redirect, request, url_for

import mwqueue as mw

app = Flask(__name__)


@mw.task(timeout="5m")
def build_report(pages: int) -> str:
    for page in range(pages):
        mw.progress(page / pages, f"page {page + 1} of {pages}")
        time.sleep(0.2)
    return f"{pages} pages"


@app.post("/reports")
def create_report():
    handle = build_report.submit(request.form.get("pages", 10, type=int))
    return redirect(url_for("report_events", task_id=handle.id), 303)


@app.get("/reports/<task_id>")
def report_events(task_id: str):
    try:
        handle = build_report.attach(task_id)
        handle.status()
    except (ValueError, mw.NotFound):
        return "no such report", 404

    def events() -> Iterator[str]:
        for progress in handle.follow_progress():
            yield event("progress", {"fraction": progress.fraction, "text": progress.text})
        error = handle.exception()
        yield event("failed", error.state) if error else event("done", handle.result())

    return Response(events(), mimetype="text/event-stream")


def event(name: str, data: object) -> str:
    return f"event: {name}\ndata: {json.dumps(data)}\n\n"
