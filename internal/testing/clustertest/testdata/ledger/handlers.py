"""The handlers of TestLongMetricsEqualLedger."""

import asyncio
from pathlib import Path

import mwqueue as mw


@mw.task(handler="succeed")
def succeed(marker: str) -> None:
    pass


@mw.task(handler="fail")
def fail(marker: str) -> None:
    raise RuntimeError("broken")


@mw.task(handler="flaky")
def flaky(marker: str) -> None:
    if mw.current_job().attempt == 1:
        raise RuntimeError("broken")


@mw.task(handler="block")
async def block(marker: str) -> None:
    await asyncio.to_thread(Path(marker).touch)
    await asyncio.Event().wait()
