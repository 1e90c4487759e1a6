"""Tasks for a worker behind a proxy."""

import asyncio
import os

import mwqueue as mw


@mw.task(durable=True)
def child() -> str:
    return mw.receive("text", returns=str) * 100_000  # The result needs a request of its own.


@mw.task(durable=True)
def parent(key: str, has_own_client: bool) -> int:
    client = mw.Client(os.environ["MW_URL"], os.environ["MW_TOKEN"]) if has_own_client else mw.default_client()
    child.using(client).options(key=key, queue=mw.current_job().queue).submit()
    handle = client.attach(f"key={key}")
    handle.send("text", "x")
    return len(handle.result())


@mw.task(durable=True)
async def overlapping() -> int:
    mw.emit("started")
    await asyncio.gather(*(mw.astep(name, asyncio.sleep, 0.01) for name in "ab"))
    await mw.asleep("nap", "10ms")
    mw.emit("finished")
    return 1


@mw.task
def text(size: int) -> str:
    return "x" * size


@mw.task
def fail_loudly(size: int) -> None:
    print("x" * size)
    raise ValueError("the cause")


@mw.task(durable=True)
def submit_to(url: str) -> str:
    try:
        return mw.Client(url, "token", retry_for=1).command("true").id
    except mw.APIError:
        return "not found"


def _refusal(call: str) -> str:
    client, queue = mw.default_client(), mw.current_job().queue
    try:
        if call == "delete":
            client.schedules.delete("missing")
        elif call == "reuse":
            for size in 1, 2:
                text.options(key=queue, queue=queue).submit(size)
        elif call == "cancel twice":
            waiting = text.options(queue=f"{queue}-unserved").submit(1)
            return f"{waiting.cancel()} {waiting.cancel()}"
        elif call == "download":
            client.attach("task-0999999999").download("file", os.devnull)
        else:
            getattr(client.attach("task-0999999999"), call)()
    except mw.APIError as error:
        return f"{type(error).__name__} {error.status} {error.code}"
    return "no error"


@mw.task
def refusal(call: str) -> str:
    return _refusal(call)


@mw.task(durable=True)
def durable_refusal(call: str) -> str:
    return _refusal(call)


@mw.task(durable=True)
def three_steps(n: int) -> int:
    return sum(mw.step(name, abs, n) for name in "abc")


@mw.task(durable=True)
def pausing() -> list[int]:
    attempts = [mw.step(name, lambda: mw.current_job().attempt) for name in "abc"]
    return [*attempts, mw.current_job().attempt]


@mw.task(durable=True)
async def pausing_concurrently() -> list[bool]:
    """Report whether each branch has paused between its steps. One branch can also pause the other."""

    async def attempt() -> int:
        return mw.current_job().attempt

    async def branch(name: str) -> bool:
        return await mw.astep(name, attempt) < await mw.astep(name + "2", attempt)

    return list(await asyncio.gather(branch("a"), branch("b")))


@mw.task(durable=True)
async def pausing_after_a_running_step() -> list[int]:
    released = asyncio.Event()

    async def attempt() -> int:
        return mw.current_job().attempt

    async def slow() -> int:
        await released.wait()
        return await attempt()

    async def release() -> int:
        await mw.astep("a", attempt)
        last = await mw.astep("b", attempt)
        await pausing.options(queue="unserved").asubmit()
        released.set()
        return last

    return [*await asyncio.gather(mw.astep("slow", slow), release()), await mw.astep("c", attempt)]
