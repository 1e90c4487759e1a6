"""How a worker divides the items of its jobs into requests."""

import asyncio
import json

import pytest
from support import PATIENCE

import mwqueue as mw
from mwqueue._worker import stream_sender
from mwqueue._worker.stream_sender import StreamSender


class Master:
    """Holds each request until the test takes the next one."""

    def __init__(self):
        self.sender = StreamSender(self._post)
        self._requests, self._reply = asyncio.Queue(), None

    async def _post(self, body):
        reply = asyncio.get_running_loop().create_future()
        self._requests.put_nowait((json.loads(body), reply))
        await reply

    def emit(self, job, *values, padding=0):
        for value in values:
            self.sender.add(job, json.dumps({"value": value}) + " " * padding, False)

    def respond(self, error=None):
        self._reply.set_exception(error) if error else self._reply.set_result(None)

    async def take(self):
        """Return the values of the next request, by job."""
        if self._reply and not self._reply.done():
            self.respond()
        self.request, self._reply = await asyncio.wait_for(self._requests.get(), PATIENCE)
        return {job["job"]: [item.get("value", "GAP") for item in job["items"]] for job in self.request["jobs"]}


@pytest.fixture
def endless_interval(monkeypatch):
    monkeypatch.setattr(stream_sender, "_INTERVAL", 3600)


def scenario(function):
    """Turn a coroutine function that takes a master into a test."""

    async def main():
        await function(Master())

    def test():
        asyncio.run(main())

    return test


@scenario
async def test_jobs_share_requests_at_an_interval(master):
    loop, idle = asyncio.get_running_loop(), asyncio.all_tasks()
    started = loop.time()
    master.emit("a", 1)
    assert await master.take() == {"a": [1]}
    master.emit("a", 2, 3)
    master.emit("b", 1)
    assert await master.take() == {"a": [2, 3], "b": [1]}
    assert master.request["sequence"] == 2
    assert loop.time() - started > 0.039
    master.respond()
    await asyncio.wait_for(asyncio.gather(*asyncio.all_tasks() - idle), PATIENCE)  # An idle sender has no task.


@pytest.mark.usefixtures("endless_interval")
@scenario
async def test_a_noisy_job_takes_turns_with_the_others(master):
    master.emit("noisy", *range(12), padding=60_000)
    master.emit("quiet", 1)
    assert await master.take() == {"noisy": [0, 1, 2, 3, 4]}
    assert await master.take() == {"quiet": [1], "noisy": [5, 6, 7, 8, 9]}
    assert await master.take() == {"noisy": [10, 11]}


@pytest.mark.usefixtures("endless_interval")
@scenario
async def test_a_request_has_at_most_200_jobs(master):
    for job in range(201):
        master.emit(str(job), 1)
    assert len(await master.take()) == 200
    assert await master.take() == {"200": [1]}


@scenario
async def test_one_gap_replaces_the_oldest_items_of_a_full_buffer(master):
    master.emit("a", *range(40), padding=60_000)
    assert await master.take() == {"a": ["GAP", 23, 24, 25, 26, 27]}


@pytest.mark.usefixtures("endless_interval")
@scenario
async def test_a_flush_ends_the_interval_and_ignores_later_items(master):
    assert master.sender.flush("a") is None
    master.emit("a", 1)
    await master.take()
    master.emit("a", 2)
    flushed = master.sender.flush("a")
    assert await master.take() == {"a": [2]}
    assert not flushed.done()
    master.emit("a", 3)
    master.respond()
    await asyncio.wait_for(flushed, stream_sender._PATIENCE / 2)


def test_a_flush_gives_up(monkeypatch):
    @scenario
    async def flush(master):
        master.emit("a", 1)
        await asyncio.wait_for(master.sender.flush("a"), PATIENCE)
        assert await master.take() == {"a": [1]}

    monkeypatch.setattr(stream_sender, "_PATIENCE", 0.01)
    flush()


@scenario
async def test_a_refused_gap_waits_for_the_next_item(master):
    refusal = mw.APIError("too odd", "invalid", 400)
    master.emit("a", 1)
    flushed = master.sender.flush("a")
    await master.take()
    master.respond(refusal)
    assert await master.take() == {"a": ["GAP"]}
    assert not flushed.done()
    master.respond(refusal)
    await asyncio.wait_for(flushed, PATIENCE)
    assert master.sender.flush("a") is None
    master.emit("a", 2)
    assert await master.take() == {"a": ["GAP", 2]}
    assert master.sender.release("a")  # The request is not acknowledged yet.
