"""Tasks that are found by their idempotency keys, and durable functions that find them."""

import asyncio
from pathlib import Path

import mwqueue as mw


@mw.task
def double(number: int) -> int:
    print("doubling")
    return 2 * number


@mw.task
def read(path: str) -> str:
    return Path(path).read_text()


@mw.task(durable=True)
def order() -> str:
    mw.publish_state("open")
    return mw.receive("pay", returns=str)


@mw.task(durable=True)
def customer(order_id: str, array_id: str) -> list[object]:
    handle, array = order.attach(order_id), mw.default_client().attach_array(array_id)
    seen: list[object] = [handle.done()]
    handle.send("pay", "cash")
    seen += [mw.select("first", "never", handle).source is handle, list(mw.as_completed([handle])) == [handle]]
    seen += [handle.result(), mw.gather([handle, array]), [row for row in array], handle.cancel()]
    mw.sleep("replay", "1h")
    return seen


@mw.task(durable=True)
async def async_customer(order_id: str, array_id: str) -> list[object]:
    handle, array = order.attach(order_id), mw.default_client().attach_array(array_id)
    seen: list[object] = [await handle.adone()]
    await handle.asend("pay", "cash")
    seen.append(await asyncio.gather(handle.aresult(), array.aresult()) == ["cash", [2, 4]])
    seen.append((await mw.aselect("first", "never", handle)).source is handle)
    seen += [await handle, await mw.agather([handle, array]), [row async for row in array], await handle.acancel()]
    await mw.asleep("replay", "1h")
    return seen


@mw.task(durable=True)
def early_reader(task_id: str) -> list[object]:
    handle = double.attach(task_id)
    try:
        first: object = handle.result()
    except mw.NotFound as error:
        first = error.code
    mw.sleep("replay", "1h")
    return [first, handle.result()]


@mw.task(durable=True)
def payer(order_id: str) -> None:
    """Replays the entry of `mw.send` with a handle."""
    if mw.current_job().attempt == 1:
        mw.send(order_id, "pay", "cash")
    else:
        order.attach(order_id).send("pay", "cash")
    mw.sleep("replay", "1h")
