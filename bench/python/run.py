"""Compare the Python package with Celery and RQ, or its executor with Dask.

The environment needs celery, rq, dask, distributed, cloudpickle, psutil and redis-server.
"""

import argparse
import collections
import contextlib
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil

import systems
from plain_tasks import echo

SYSTEMS = {
    "mw": systems.MW,
    "celery": systems.Celery,
    "rq": systems.RQ,
    "dask": systems.Dask,
}


def cpu_seconds(system):
    roots = [psutil.Process(process.pid) for process in system.processes]
    processes = [psutil.Process(), *roots, *(child for root in roots for child in root.children(recursive=True))]
    return sum(sum(process.cpu_times()[:2]) for process in processes)


def timed(run, count):
    """Return the seconds that `run` takes to echo `count` numbers."""
    values, started = list(range(count)), time.perf_counter()
    if run(values) != values:
        raise RuntimeError("the queue returned wrong results")
    return time.perf_counter() - started


def measure_queue(system, flags):
    def submit_and_collect(values):
        shares = [values[start :: flags.clients] for start in range(flags.clients)]
        handles = [None] * len(values)
        for start, share in enumerate(threads.map(lambda share: list(map(system.submit, share)), shares)):
            handles[start :: flags.clients] = share
        return system.results(handles)

    with ThreadPoolExecutor(flags.clients) as threads:
        timed(submit_and_collect, 100)
        cpu = cpu_seconds(system)
        yield "Tasks per second, submitted individually", flags.tasks / timed(submit_and_collect, flags.tasks)
        yield "CPU time per task, all processes, ms", (cpu_seconds(system) - cpu) / flags.tasks * 1000
    yield "Tasks per second, submitted as one batch", flags.tasks / timed(system.batch, flags.tasks)


def measure_latency(running, calls):
    """Return each system's samples. Short turns expose all systems to the same background noise."""
    samples = {name: [] for name in running}
    for _ in range(max(1, calls // 10)):
        for name, system in running.items():
            samples[name] += [timed(lambda v, system=system: [system.call(v[0])], 1) * 1000 for _ in range(10)]
    return samples


def measure_map(system, flags):
    timed(lambda values: system.map(echo, values, True), 100)
    seconds = timed(lambda values: system.map(echo, values, True), flags.items)
    yield f"Seconds for {flags.items:,} items in about 256 chunks", seconds
    seconds = timed(lambda values: system.map(echo, values, False), flags.tasks)
    yield f"Seconds for {flags.tasks:,} items as one task each", seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workload", choices=["queue", "map"])
    parser.add_argument("--systems", help=f"a comma-separated subset of {', '.join(SYSTEMS)}")
    parser.add_argument("--slots", type=int, default=4, help="worker processes")
    parser.add_argument("--clients", type=int, default=16, help="threads that submit")
    parser.add_argument("--tasks", type=int, default=2000, help="tasks per measurement")
    parser.add_argument("--calls", type=int, default=500, help="latency samples per round")
    parser.add_argument("--items", type=int, default=100_000, help="items of the chunked map")
    parser.add_argument("--rounds", type=int, default=3)
    flags = parser.parse_args()
    is_queue = flags.workload == "queue"
    names = (flags.systems or ("mw,celery,rq" if is_queue else "mw,dask")).split(",")
    rows = collections.defaultdict(lambda: collections.defaultdict(list))
    with contextlib.ExitStack() as stack:
        running = {}
        for name in names:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mw-bench-")))
            running[name] = stack.enter_context(SYSTEMS[name](directory, flags.slots))
            running[name].start()
        for _ in range(flags.rounds):  # The systems alternate, because a machine's speed varies over time.
            for name, system in running.items():
                for title, value in (measure_queue if is_queue else measure_map)(system, flags):
                    rows[title][name].append(value)
                    print(f"{name}: {title}: {value:,.2f}", flush=True)
        for _ in range(flags.rounds if is_queue else 0):
            for name, samples in measure_latency(running, flags.calls).items():
                rows["Latency on an idle queue, p50, ms"][name].append(statistics.median(samples))
                rows["Latency on an idle queue, p99, ms"][name].append(statistics.quantiles(samples, n=100)[98])
        print(f"\n| Median of {flags.rounds} rounds |", " | ".join(names), "|\n" + "|---" * (len(names) + 1) + "|")
        for title, row in rows.items():
            print(
                "|", title, "|", " | ".join(f"{statistics.median(row[name]):,.2f}" for name in names), "|", flush=True
            )


if __name__ == "__main__":
    main()
