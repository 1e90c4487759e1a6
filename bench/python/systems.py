"""The benchmarked queues. The workers import this module too, so each queue's library is imported on demand."""

import contextlib
import gc
import os
import re
import socket
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[1]
sys.path.insert(0, str(REPOSITORY / "python/src"))


def wait_until(condition, interval=0.02):
    deadline = time.monotonic() + 300
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError("the queue did not respond within five minutes")
        time.sleep(interval)
    return value


class System(contextlib.ExitStack):
    """A queue with its own processes and an empty data directory."""

    def __init__(self, directory, slots):
        super().__init__()
        self.directory, self.slots, self.processes = directory, slots, []
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("MW_")}
        self.env |= {"PYTHONPATH": os.pathsep.join([str(HERE), *sys.path]), "HOME": str(directory)}

    def spawn(self, *command, ready=""):
        """Start a process, and return the match of `ready` in its log."""
        log = self.directory / f"{len(self.processes)}.log"
        with log.open("wb") as file:
            process = subprocess.Popen(
                list(map(str, command)), env=self.env, cwd=self.directory, stdout=file, stderr=file
            )
        self.processes.append(process)
        self.callback(lambda: (process.terminate(), process.wait()))

        def match():
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} exited:\n{log.read_text()}")
            return re.search(ready, log.read_text())

        return wait_until(match)

    def start_redis(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
        durable = "--appendonly", "yes", "--appendfsync", "always", "--save", ""
        self.spawn("redis-server", "--bind", "127.0.0.1", "--port", port, *durable, ready="Ready to accept")
        return f"redis://127.0.0.1:{port}"


class MW(System):
    def start(self):
        import mwqueue

        import mw_tasks

        binary = os.environ.get("MW_BINARY", REPOSITORY / "bin/mw")
        self.env["MW_SERVERS"] = self.spawn(binary, "server", "--listen=127.0.0.1:0", ready=r"127\.0\.0\.1:\d+")[0]
        url = self.spawn(binary, "master", "--api-listen=127.0.0.1:0", ready=r"API.*(http://\S+)")[1]
        share = [binary, "cluster", "accounts", "shared"]  # for --allow-pickle
        subprocess.check_call(share, env=self.env, stderr=subprocess.DEVNULL)
        create = [binary, "token", "create", "bench", "--role=admin"]
        token = subprocess.check_output(create, env=self.env, text=True, stderr=subprocess.DEVNULL).strip()
        self.env |= {"MW_URL": url, "MW_TOKEN": token}
        worker = "-m", "mwqueue", "worker", "mw_tasks", "--allow-pickle", "--concurrency", self.slots
        self.spawn(sys.executable, *worker, ready="ready as")
        self.mw, self.client = mwqueue, mwqueue.Client(url, token)
        self.task = mw_tasks.echo.using(self.client)

    def submit(self, n):
        return self.task.submit(n)

    def results(self, handles):
        return self.mw.gather(handles)

    def call(self, n):
        return self.task.submit(n).result()

    def batch(self, values):
        return list(self.task.map(values))

    def map(self, function, values, chunked):
        with self.mw.Executor(client=self.client) as pool:
            return list(pool.map(function, values, chunksize=None if chunked else 1))


class Celery(System):
    def start(self):
        from celery_tasks import create_app

        self.env["REDIS_URL"] = self.start_redis()
        quiet = "--without-gossip", "--without-mingle", "--without-heartbeat", "--loglevel=warning"
        self.spawn(sys.executable, "-m", "celery", "-A", "celery_tasks", "worker", "-c", self.slots, *quiet)
        self.app = create_app(self.env)
        self.task, self.kept = self.app.tasks["echo"], []
        self.callback(lambda: (self.kept.clear(), gc.collect()))  # while Redis is still running

    def submit(self, n):
        result = self.task.delay(n)
        self.kept.append(result)  # A result's finalizer uses its thread's connection, which is not thread-safe.
        return result.id

    def results(self, ids):
        found = dict(self.app.backend.get_many(ids, interval=0.02))
        return [found[task_id]["result"] for task_id in ids]

    def call(self, n):
        return self.task.delay(n).get()

    def batch(self, values):
        from celery import group

        return group([self.task.s(n) for n in values], app=self.app)().get()


class RQ(System):
    def start(self):
        import redis
        import rq

        url = self.start_redis()
        for _ in range(self.slots):  # SimpleWorker does not fork for each job, so it is RQ's fastest worker.
            self.spawn(sys.executable, "-m", "rq.cli", "worker", "--url", url, "-w", "rq.SimpleWorker", "--quiet")
        self.queue = rq.Queue(connection=redis.Redis.from_url(url))
        wait_until(lambda: rq.Worker.count(self.queue.connection) == self.slots)

    def submit(self, n):
        return self.queue.enqueue("plain_tasks.echo", n)

    def results(self, jobs):
        return [job.latest_result(timeout=300).return_value for job in jobs]

    def call(self, n):
        return self.results([self.submit(n)])[0]

    def batch(self, values):
        return self.results(self.queue.enqueue_many([self.queue.prepare_data("plain_tasks.echo", [n]) for n in values]))


class Dask(System):
    def start(self):
        from distributed import Client

        dask = sys.executable, "-m", "dask"
        flags = "--host=127.0.0.1", "--no-dashboard"
        address = self.spawn(
            *dask, "scheduler", *flags, "--port=0", "--dashboard-address=127.0.0.1:0", ready=r"Scheduler at:\s+(\S+)"
        )[1]
        for _ in range(self.slots):
            self.spawn(
                *dask, "worker", address, *flags, "--nthreads=1", "--no-nanny", "--dashboard-address=127.0.0.1:0"
            )
        self.client = self.enter_context(Client(address))
        self.client.wait_for_workers(self.slots)

    def map(self, function, values, chunked):
        from dask import bag

        if chunked:
            return bag.from_sequence(values, npartitions=256).map(function).compute()
        return self.client.gather(self.client.map(function, values, pure=False))
