"""The option soft_timeout."""

import contextlib

import pytest
import soft_tasks as tasks
from support import PATIENCE

import mwqueue as mw


@pytest.mark.parametrize("pool", ["process", "thread", "solo", "inline"])
def test_function_gets_an_ordinary_exception(mw_worker, mw_client, queue, pool):
    if pool != "inline":
        mw_worker("soft_tasks", "-q", queue, "-c1", f"--pool={pool}")
    pause = 0.01 if pool == "thread" else 3600  # No signal interrupts a thread's blocking call.
    with mw.inline() if pool == "inline" else contextlib.nullcontext():
        assert tasks.punctual.options(queue=queue).submit().result(PATIENCE) == "full"
        assert tasks.scan.options(queue=queue).map([pause]).result(PATIENCE) == ["SoftTimeout"]
        limited = tasks.unlimited.options(soft_timeout=0.2).options(queue=queue, env={"A": "1"})
        assert limited.submit(pause).result(PATIENCE) == {"A": "1"}
        assert tasks.ascan.options(queue=queue).submit().result(PATIENCE) == (True, 0)
        for handle in tasks.careless.options(queue=queue).submit(pause), tasks.acareless.options(queue=queue).submit():
            error = handle.exception(PATIENCE)
            assert (error.state, error.remote_type, handle.status().attempts) == ("failed", "mwqueue.SoftTimeout", 2)
            assert "careless" in error.remote_traceback


def test_an_inline_child_does_not_get_the_exception_of_its_parent():
    with mw.inline(raise_errors=True):
        assert tasks.parent.submit().result() == "partial"


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"soft_timeout": "1m", "timeout": 60}, "shorter than the timeout"),
        ({"soft_timeout": 0}, "positive duration"),
        ({"soft_timeout": "soon"}, "positive duration"),
        ({"soft_timeout": -1}, "0 or more seconds"),
        ({"soft_timeout": 1, "durable": True}, "child task"),
    ],
)
def test_invalid_options(options, problem):
    with pytest.raises(ValueError, match=problem):
        mw.task(**options)


def test_options_of_a_call():
    with pytest.raises(ValueError, match="shorter than the timeout"):
        tasks.punctual.options(timeout="10m")
    tasks.punctual.options(timeout="10m", soft_timeout="9m")
    with pytest.raises(ValueError, match="shorter than the timeout"):
        tasks.punctual.options(soft_timeout="2h")

    @mw.task(durable=True)
    def replayed():
        pass

    with pytest.raises(ValueError, match="child task"):
        replayed.options(soft_timeout=1)
