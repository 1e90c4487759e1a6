"""Futures under random kills of masters, workers and child processes. `--calls` sets the size."""

import collections
import concurrent.futures
import contextlib
import os
import random
import re
import signal
import subprocess
import sys

import pytest
import tasks
from support import PATIENCE, eventually, free_address, run

import mwqueue as mw
from mwqueue.testing import find_mw


class Daemon:
    """A process that can be killed and started again. `ready` matches a line of its log."""

    def __init__(self, log, command, env, ready):
        self.log, self.command, self.env, self.ready = log, command, env, ready
        self.start()

    def start(self):
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(self.command, env=self.env, stdout=log, stderr=log)

    def wait(self):
        def match():
            assert self.process.poll() is None, self.log.read_text()
            return re.search(self.ready, self.log.read_text())

        return eventually(match)[1]

    def kill(self):
        self.process.kill()
        self.process.wait()


@pytest.fixture
def daemons(tmp_path):
    """Start a server, two masters and two workers."""
    env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "PYTHONPATH": os.pathsep.join(sys.path)}
    binary, address = find_mw(), r"(127\.0\.0\.1:[1-9]\d*)"
    with contextlib.ExitStack() as stack:

        def start(name, command, ready):
            daemon = Daemon(tmp_path / name, command, env, ready)
            stack.callback(daemon.kill)
            return daemon

        env["MW_SERVERS"] = start("server", [binary, "server", "--listen=127.0.0.1:0"], address).wait()
        command = [binary, "master", "--session-timeout=4s", "--max-lost=100", "--api-listen"]
        masters = [start(f"master{n}", [*command, free_address()], f"(?i)api.*http://{address}") for n in range(2)]
        env["MW_URL"] = ",".join(f"http://{master.wait()}" for master in masters)
        run(binary, "cluster", "accounts", "shared", env={**env, "MW_URL": ""})  # for --allow-pickle
        env["MW_TOKEN"] = run(binary, "token", "create", "test", "--role=admin", env={**env, "MW_URL": ""}).strip()
        command = [sys.executable, "-m", "mwqueue", "worker", "tasks", "-c2", "--allow-pickle", "--lease=4"]
        workers = [start(f"worker{n}", [*command, f"--name=w{n}"], r"ready as (\S+)") for n in range(2)]
        yield mw.Client(env["MW_URL"], env["MW_TOKEN"]), masters, workers


def test_every_future_resolves_once(daemons, request):
    client, masters, workers = daemons
    calls, rng = request.config.getoption("--calls"), random.Random(1)
    resolved, kills = collections.Counter(), collections.Counter()

    def kill(kind):
        daemon = rng.choice(workers) if kind != "master" else masters[kills[kind] % 2]
        daemon.wait()
        if kind == "child":
            children = eventually(lambda: run("pgrep", "-P", str(daemon.process.pid)).split())
            os.kill(int(rng.choice(children)), signal.SIGKILL)
        else:
            masters[1 - kills["master"] % 2].wait()
            daemon.kill()
            daemon.start()
        kills[kind] += 1

    for worker in workers:
        worker.wait()
    options = {"retries": 20, "backoff": "10ms"}
    square = tasks.slow_square.using(client).options(**options)
    rounds = max(6, calls // 500)
    futures, handles, arrays = {}, {}, {}
    with mw.Executor(client=client, **options) as pool, concurrent.futures.ThreadPoolExecutor(1) as background:
        for number in range(rounds):
            inputs = range(number, calls, rounds)
            # The kill hits submits, running tasks and waits.
            for n in inputs:
                futures[n] = pool.submit(tasks.slow_square, n)
                futures[n].add_done_callback(lambda _, n=n: resolved.update([n]))
            extra = inputs[:50]
            handles[extra] = background.submit(mw.submit_all, [square.prepare(n) for n in extra], client)
            arrays[extra] = background.submit(square.map, extra)
            futures[inputs[0]].result(PATIENCE)
            kill(("master", "child", "worker")[number % 3])
        for extra in handles:
            expected = [n * n for n in extra]
            assert mw.gather(handles[extra].result(), PATIENCE) == list(arrays[extra].result()) == expected

    assert {n: future.result(0) for n, future in futures.items()} == {n: n * n for n in range(calls)}
    assert resolved == collections.Counter(range(calls))
    stored = [frame["item"] for frame in client._backend.http.stream("GET", "/tasks/all?brief=true") if "item" in frame]
    assert len(stored) == calls + sum(len(extra) + 1 for extra in handles), "a repeated submit created a duplicate"
    repeated = sum(task["attempts"] > 1 for task in stored)
    print(f"{calls} futures, kills: {dict(kills)}, tasks with several attempts: {repeated}")
