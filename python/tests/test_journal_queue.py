"""The journal calls of a worker's jobs share requests. test_proxies.py has the tests with a real master."""

import asyncio
import json

import pytest
from support import PATIENCE

import mwqueue as mw
from mwqueue._base.http import Interrupted
from mwqueue._worker.journal_queue import JournalQueue


class Master:
    """Serves a queue, and lets the test respond to each request."""

    def __init__(self):
        self.queue, self.requests = JournalQueue(), asyncio.Queue()
        self.sender = asyncio.create_task(self.queue.run(self._post))

    def _post(self, body):
        response = asyncio.get_running_loop().create_future()
        self.requests.put_nowait((json.loads(body)["calls"], response))
        return response

    def call(self, job, route="entries", **fields):
        return asyncio.create_task(self.queue.share(route, {"job": job, **fields}))

    async def echo(self):
        """Respond to the next request with its own calls, and return them."""
        calls, response = await self.requests.get()
        response.set_result({"results": calls})
        return calls


def play(scenario):
    async def main():
        async with asyncio.timeout(PATIENCE):
            await scenario(Master())

    asyncio.run(main())


def test_a_lone_call_is_sent_without_a_timer():
    async def scenario(master):
        reply = master.call("a", "journal")
        for _ in range(3):
            await asyncio.sleep(0)
        assert master.requests.qsize() == 1
        assert await master.echo() == [{"load": {"job": "a"}}]
        assert await reply == {"job": "a"}

    play(scenario)


def test_calls_wait_for_the_request_in_flight_and_share_the_next():
    async def scenario(master):
        master.call("first")
        calls, response = await master.requests.get()
        replies = [master.call(str(job)) for job in range(150)]
        assert await master.call("other", "origin") is None  # The calls above are queued by then.
        assert master.requests.empty()
        response.set_result({"results": calls})
        assert [len(await master.echo()) for _ in range(2)] == [100, 50]
        assert await asyncio.gather(*replies) == [{"job": str(job)} for job in range(150)]

    play(scenario)


def test_further_calls_of_a_job_do_not_wait():
    async def scenario(master):
        replies = [master.call(job, n=n) for n, job in enumerate("aaab")]
        assert await asyncio.gather(*replies[1:3]) == [None, None]
        assert [call["entry"]["n"] for call in await master.echo()] == [0, 3]

    play(scenario)


def test_an_empty_result_affects_only_its_call():
    async def scenario(master):
        replies = master.call("a"), master.call("b")
        _, response = await master.requests.get()
        response.set_result({"results": [{}, {"entry": {"done": True}}]})
        assert await asyncio.gather(*replies) == [None, {"done": True}]

    play(scenario)


@pytest.mark.parametrize("value", ["x" * 4096, "é" * 2048, float("nan"), b""], ids=["long", "wide", "nan", "bytes"])
def test_an_oversized_or_invalid_call_does_not_wait(value):
    async def scenario(master):
        master.call("first")
        await master.requests.get()
        assert await master.call("a", value=value) is None

    play(scenario)


@pytest.mark.parametrize(
    "outcome",
    [Interrupted(TimeoutError()), mw.APIError("", "no_route", 404), {"results": [{"entry": {}}]}, {"results": None}],
)
def test_a_failed_request_returns_its_calls_and_the_queue_continues(outcome):
    async def scenario(master):
        replies = master.call("a"), master.call("b")
        _, response = await master.requests.get()
        later = master.call("c")
        (response.set_exception if isinstance(outcome, Exception) else response.set_result)(outcome)
        assert await asyncio.gather(*replies) == [None, None]
        assert await master.echo() == [{"entry": {"job": "c"}}]
        assert await later == {"job": "c"}

    play(scenario)


def test_the_end_of_a_job_or_of_the_lease_returns_the_calls():
    async def scenario(master):
        in_flight = master.call("a")
        await master.requests.get()
        stopped, waiting = master.call("b"), master.call("c")
        await asyncio.sleep(0)
        master.queue.release("b")
        assert await stopped is None
        assert not waiting.done()
        master.sender.cancel()
        assert await asyncio.gather(in_flight, waiting) == [None, None]
        assert await master.call("d") is None

    play(scenario)
