"""A minimal remote worker with one slot. See docs/reference/remote-workers.md.

Usage: MW_URL=http://localhost:7181 MW_TOKEN=... python3 remote_worker.py

Its handler returns immediately, so one thread can also send the heartbeats, and no job needs to be
stopped. The program exits after any HTTP error.
"""

import json
import os
import urllib.request


def post(path, body):
    request = urllib.request.Request(
        os.environ["MW_URL"] + "/v1/remote-workers" + path,
        json.dumps(body).encode(),
        {"Authorization": "Bearer " + os.environ["MW_TOKEN"], "Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=30) as response:
        if "Mw-Master" not in response.headers:
            raise ConnectionError("a proxy has responded instead of a master")
        return json.load(response)


def run(job):
    try:
        return {"id": job["id"], "outcome": "done", "result": json.dumps(int(job["payload"]) ** 2)}
    except Exception as error:
        return {"id": job["id"], "outcome": "failed", "error": repr(error)}


lease = post("", {"name": "squares", "handlers": ["square"]})
reports = []
while True:
    post(f"/{lease['instance']}/heartbeat", {})
    fetched = post(f"/{lease['instance']}/fetch", {"reports": reports, "max": 100, "wait": lease["ttl"] / 4})
    reports = [run(job) for job in fetched["jobs"]]
