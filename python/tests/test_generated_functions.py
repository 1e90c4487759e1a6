"""However a declared function is interrupted, its decisions and effects are those of an uninterrupted run."""

import itertools
import json
import subprocess
from collections import Counter

import generated_functions as generated
import pytest
from support import PATIENCE, daemon, eventually, free_address

import mwqueue as mw
from mwqueue.testing import Worker, find_mw

FUNCTIONS = generated.plain, generated.with_asyncio
SEEDS = range(20)
INLINE_INTERRUPTIONS = [each for each in generated.INTERRUPTIONS if each != "resume"]


@pytest.fixture
def finish(tmp_path):
    """A function that runs a generated function, and returns its decisions, effects and number of journal writes."""
    numbers = itertools.count()

    def finish(function, seed, **labels):
        (directory := tmp_path / str(next(numbers))).mkdir()
        task = function.options(labels={"directory": str(directory), **labels}).submit(directory, seed, 0, [])
        while labels["interruption"] == "resume" and "injected" in str(task.exception(PATIENCE)):
            (directory / "resumed").touch()
            task = task.resume()
        decisions = task.result(PATIENCE)
        for attempt in map(json.loads, generated.lines(directory / "decisions")):
            assert attempt == decisions[: len(attempt)], labels
        return decisions, effects_in(directory), len(generated.lines(directory / "writes"))

    return finish


def effects_in(directory):
    """Return the names of the effects. A step can repeat with the same key, but a child runs once."""
    effects = Counter(tuple(line.split()) for line in generated.lines(directory / "effects"))
    assert all(count == 1 for (_, key), count in effects.items() if key == "child")
    return sorted(name for name, _ in effects)


def uninterrupted(finish, function, seed):
    return finish(function, seed, interruption="crash", at="never")


def test_the_seeds_cover_every_operation():
    def variants(operations):
        for kind, _, variant, compensations in operations:
            yield kind, variant
            yield from variants(compensations)

    assert len({each for seed in SEEDS for each in variants(itertools.chain(*generated.generate(seed)))}) == 30


@pytest.mark.parametrize("seed", SEEDS)
def test_every_write_in_the_inline_mode(mw_inline, finish, seed):
    interruption = INLINE_INTERRUPTIONS[seed % len(INLINE_INTERRUPTIONS)]
    expected = uninterrupted(finish, FUNCTIONS[1 - seed % 2], seed)
    assert finish(FUNCTIONS[seed % 2], seed, interruption=interruption)[:2] == expected[:2]


@pytest.mark.parametrize("seed", SEEDS[:2])
def test_one_write_at_a_time_in_the_inline_mode(mw_inline, finish, seed):
    expected = uninterrupted(finish, FUNCTIONS[seed % 2], seed)
    for at, interruption in zip(range(expected[2]), itertools.cycle(INLINE_INTERRUPTIONS)):
        assert finish(FUNCTIONS[seed % 2], seed, interruption=interruption, at=str(at))[:2] == expected[:2], at


@pytest.fixture(scope="module")
def forgetful_cluster(tmp_path_factory):
    """The variables of a cluster with a tiny history, and with a worker."""
    directory, api = tmp_path_factory.mktemp("cluster"), free_address()
    env = {"MW_ACCESS": "none", "MW_DATA": str(directory), "MW_SESSION_TIMEOUT": "40s"}
    with daemon("server", "--listen=127.0.0.1:0", f"--data={directory}/server", env=env) as server:
        env["MW_SERVERS"] = server.stdout.readline().split()[-1]
        flags = f"--api-listen={api}", "--listen=127.0.0.1:0", "--retention=100ms", "--history-tasks=100"
        with daemon("master", *flags, env=env):
            create = [find_mw(), "token", "create", "test", "--role=admin"]
            token = eventually(lambda: subprocess.run(create, env=env, capture_output=True, text=True).stdout.strip())
            login = {"MW_URL": f"http://{api}", "MW_TOKEN": token}
            with Worker(["generated_functions", "--pool=thread"], login):
                yield login


@pytest.fixture
def client(forgetful_cluster):
    with mw.Client(*forgetful_cluster.values()) as client:
        previous = mw.set_default_client(client)
        yield client
        mw.set_default_client(previous)


@pytest.mark.parametrize("interruption", generated.INTERRUPTIONS)
@pytest.mark.parametrize("function", FUNCTIONS, ids=lambda function: function.__name__)
def test_every_write_on_a_cluster(client, finish, function, interruption):
    seed = 2 * generated.INTERRUPTIONS.index(interruption) + FUNCTIONS.index(function)
    with mw.inline():
        expected = uninterrupted(finish, function, seed)
    assert finish(function, seed, interruption=interruption)[:2] == expected[:2]
