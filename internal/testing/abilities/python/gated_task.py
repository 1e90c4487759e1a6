"""The task for the scripted master of the prefetch scenarios."""

import urllib.request

import mwqueue as mw

import tasks


@mw.task(handler="gated")
def gated(url: str) -> None:
    mw.progress(0.5, "at the gate")
    with urllib.request.urlopen(url) as response:
        if response.read() != b"wait":
            return
    with mw.without_reuse():
        tasks.double.options(delay="1h").submit(1).result()
