"""Generates declared functions from a seed, and interrupts them at their journal writes.

A function and its test share a directory. The file "effects" has one line per executed step or child, and the file
"decisions" has the decisions of each attempt.
"""

import asyncio
import json
import random
from pathlib import Path

import mwqueue as mw
from mwqueue._context.journal import new_future

INTERRUPTIONS = "crash", "lost reply", "shutdown", "retry", "resume", "deploy"
_KINDS = "step", "failure", "retried", "child", "failed child", "fan-out", "sleep", "message", "race", "parallel"


def generate(seed):
    """Return the operations of two runs. Each has a kind, a name, a variant and its compensations."""
    rng = random.Random(seed)

    def operations(prefix, count):
        kinds = rng.sample(_KINDS, count)
        return [
            (kind, name, rng.randrange(3), operations(f"{name}.", rng.randrange(3)) if is_nested(kind, name) else [])
            for index, kind in enumerate(kinds)
            for name in [f"{prefix}{index}"]
        ]

    def is_nested(kind, name):
        return kind in ("failure", "failed child") and name.count(".") < 2

    return [operations("a", 5), operations("b", rng.randrange(3))]


def lines(path):
    return path.read_text().splitlines() if path.exists() else []


def append(path, line):
    with path.open("a") as file:
        print(line, file=file)


class Outage(Exception):
    def __init__(self, details):
        super().__init__("unavailable")
        self.details = details


def effect(directory: Path, name: str, failures: int = 0) -> str:
    """Fail some tries. With -1, fail until another effect has happened, so that a wrong rerun changes a decision."""
    earlier = [line.split()[0] for line in lines(directory / "effects") if not line.endswith("child")]
    append(directory / "effects", f"{name} {mw.current_job().step_key}")
    is_overtaken = name in earlier and earlier[-1] != name
    if earlier.count(name) < failures or (failures < 0 and not is_overtaken):
        raise Outage({"code": (503, name)})
    return name


@mw.task
def child(directory: Path, name: str, fails: bool) -> str:
    """Fail in the first run. A resume may repeat that failure, but only until the parent has reacted with a step."""
    effects, own = lines(directory / "effects"), f"{name} child"
    is_first = own not in effects
    is_unhandled = not is_first and all(line.endswith("child") for line in effects[effects.index(own) :])
    if fails and is_unhandled and (directory / "resumed").exists():
        raise mw.Permanent(name)
    append(directory / "effects", own)
    if fails and is_first:
        raise mw.Permanent(name)
    return name


class Interpreter:
    """Runs operations with the asyncio API or with the blocking API, in which case it never yields."""

    def __init__(self, directory, is_async, decisions):
        self.directory, self.is_async, self.decisions = directory, is_async, list(decisions)

    async def call(self, owner, method, *args, **kwargs):
        if self.is_async:
            return await getattr(owner, "a" + method)(*args, **kwargs)
        return getattr(owner, method)(*args, **kwargs)

    def decide(self, *decision):
        self.decisions.append(repr(decision))
        append(self.directory / "decisions", json.dumps(self.decisions))

    def child(self):
        deploys = len(lines(self.directory / "deploys"))
        return child.options(queue=mw.current_job().queue, timeout=600 + deploys)

    async def step(self, name, failures=0, function=effect):
        return await self.call(mw, "step", name, function, self.directory, name, failures)

    async def submit(self, name, fails=False):
        return await self.call(self.child(), "submit", self.directory, name, fails)

    async def send(self, name):
        await self.call(mw, "send", mw.current_job().task_id, "inbox", name)

    async def run(self, operations):
        for kind, name, variant, compensations in operations:
            try:
                self.decide(name, await getattr(self, "do_" + kind.replace(" ", "_").replace("-", "_"))(name, variant))
            except (Outage, mw.TaskFailed) as error:
                self.decide(name, type(error).__name__, getattr(error, "details", None) or error.remote_message)
                await self.step(f"{name}-undo")
                await self.run(compensations)

    async def do_step(self, name, variant):
        return await self.step(name)

    async def do_failure(self, name, variant):
        return await self.step(name, -1, mw.retrying(variant, backoff="1ms")(effect))

    async def do_retried(self, name, variant):
        return await self.step(name, variant, mw.retrying(2, backoff="1ms")(effect))

    async def do_child(self, name, variant):
        return await self.call(await self.submit(name), "result")

    async def do_failed_child(self, name, variant):
        return await self.call(await self.submit(name, fails=True), "result")

    async def do_fan_out(self, name, variant):
        calls = [self.child().prepare(self.directory, f"{name}-{n}", n == variant) for n in range(2)]
        return await self.call(mw, "gather", mw.submit_all(calls))

    async def do_sleep(self, name, variant):
        await self.call(mw, "sleep", name, variant / 100)

    async def do_message(self, name, variant):
        for n in range(variant):
            await self.send(f"{name}-{n}")
        received = []
        try:
            while True:
                received.append(await self.call(mw, "receive", "inbox", timeout=0))
        except mw.ReceiveTimeout:
            return received

    async def do_race(self, name, variant):
        sources = ["inbox", "unused"]
        if variant == 0:
            sources.append(await self.submit(name))
            await self.call(sources[-1], "result")
            await self.call(mw, "sleep", name, "2ms")  # The server's clock must tell the events apart.
        if variant < 2:
            await self.send(name)
        source, message = await self.call(mw, "select", name, *sources, timeout="10ms")
        return source and sources.index(source), message

    async def do_parallel(self, name, variant):
        steps = (self.step(f"{name}-{n}") for n in range(variant + 1))
        return await asyncio.gather(*steps) if self.is_async else [await each for each in steps]


async def interpret(is_async, directory, seed, run, decisions):
    interpreter = Interpreter(directory, is_async, decisions)
    await interpreter.run(generate(seed)[run])
    if run == 0:
        await interpreter.call(mw, "continue_as_new", directory, seed, 1, interpreter.decisions)
    return interpreter.decisions


@mw.task(durable=True, retries=100, backoff="1ms")
def plain(directory: Path, seed: int, run: int, decisions: list[str]) -> list[str]:
    try:
        interpret(False, directory, seed, run, decisions).send(None)
    except StopIteration as stop:
        return stop.value


@mw.task(durable=True, retries=100, backoff="1ms")
async def with_asyncio(directory: Path, seed: int, run: int, decisions: list[str]) -> list[str]:
    return await interpret(True, directory, seed, run, decisions)


@mw.middleware
def interrupt(job):
    """Interrupt each journal write once, or only the write with the number in the label "at"."""
    if "interruption" in job.labels:
        journal = job._journal
        journal._exchange = _Interrupter(journal, Path(job.labels["directory"]), job.labels).exchange
    yield


class _Interrupter:
    def __init__(self, journal, directory, labels):
        self._journal, self._exchange, self._directory = journal, journal._exchange, directory
        self._interruption, self._at = labels["interruption"], labels.get("at")
        self._is_dead = False

    def exchange(self, route, body):
        if self._is_dead:
            return self._stale()
        write = json.dumps([self._journal.origin(), *map(body.get, ("kind", "name", "n", "attempts")), sorted(body)])
        if route != "entries" or write in (writes := lines(self._directory / "writes")):
            return self._exchange(route, body)
        append(self._directory / "writes", write)
        if self._at not in (None, str(len(writes))):
            return self._exchange(route, body)
        if self._interruption == "shutdown":
            self._journal.is_stopping = True
            return self._exchange(route, body)
        if self._interruption == "deploy":
            append(self._directory / "deploys", "")
        elif self._interruption != "crash":
            self._exchange(route, body).result()
        if self._interruption in ("retry", "resume"):
            self._journal.report = {
                "outcome": "failed",
                "error": "injected",
                "permanent": self._interruption == "resume",
            }
        self._is_dead = True
        return self._stale()

    def _stale(self):
        (reply := new_future()).set_result({"stale": True})
        return reply
