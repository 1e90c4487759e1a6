"""The application of TestInteropLoadBalancer. As a script, it submits 50 tasks per second until SIGTERM."""

import itertools
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import mwqueue as mw


@mw.task(handler="invoice")
def invoice(number: int, seconds: float = 0) -> float:
    time.sleep(seconds)
    with open("invoices", "a") as ledger:
        print(number, file=ledger)
    return time.time()


def submit(number: int) -> tuple[mw.Handle[float], float, float]:
    began = time.time()
    return invoice.submit(number), began, time.time() - began


def main() -> None:
    mw.set_default_client(retry_for=5)
    stop, began, submits = threading.Event(), time.monotonic(), []
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    with ThreadPoolExecutor(250) as threads:  # like the threads of a web server
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            submits.append(threads.submit(submit, number))
            time.sleep(max(0, began + number / 50 - time.monotonic()))
    errors = [error for each in submits if (error := each.exception())]
    assert not errors, f"{len(errors)} of {len(submits)} submits failed: {errors[0]!r}"
    handles, starts, durations = zip(*(each.result() for each in submits), strict=True)
    ends = mw.gather(handles, 120)
    delay = max(end - start for start, end in zip(starts, ends, strict=True))
    pause = max(later - earlier for earlier, later in itertools.pairwise(sorted(ends)))
    print(f"{len(submits)} submits; the slowest took {max(durations):.1f} s, and the slowest task {delay:.1f} s")
    print(f"the workers paused for at most {pause:.1f} s")
    assert pause < 40, "the workers paused for longer than a fetch's timeout and a takeover"


if __name__ == "__main__":
    main()
