"""What the options and the texts of a built workflow mean under the rules of version 2."""

import contextlib

import pytest
import tasks
from support import PATIENCE, eventually

import mwqueue as mw
from mwqueue._remote.workflow_request import to_version2
from mwqueue._values.codec import encode

TEXTS = ["$(mw.item)", "$$(mw.params.day)", "$(mw.", "$$$(mw.item.a) {} $1"]


def spec_of(client, handle):
    return client._backend.http.call("GET", f"/tasks/{handle.id}")["spec"]


def submit_as_released(client, flow):
    """Submit the request that mwqueue 1.6.0 sends for a workflow."""
    return client._backend.http.call("POST", "/workflows", encode(flow._request).encode())


@pytest.mark.parametrize(("start", "shell"), [("", None), ("#!/bin/bash\n", None), ("", "bash"), ("", "sh")])
def test_command_stops_at_its_first_failed_line(cluster, start, shell):
    flow = mw.Workflow()
    step = flow.command(start + "false\necho published", shell=shell)
    run = flow.submit()
    assert run.exception(PATIENCE) and run[step].logs() == ""


def test_references_are_ordinary_text(cluster, queue):
    flow = mw.Workflow(TEXTS[0], key=queue + TEXTS[0], labels={"text": TEXTS[1]})
    call = flow.add(tasks.echo.options(name=TEXTS[0]), dict.fromkeys(TEXTS, TEXTS))
    array = flow.map(tasks.echo.options(after=call), TEXTS)
    fan_out = flow.map(tasks.echo, flow.add(tasks.echo, TEXTS).output)
    script = 'printf %s "$1" "$V" "$(cat)" > "$MW_RESULT"'
    words = flow.command(["sh", "-c", script, "sh", TEXTS[0]], env={"V": TEXTS[1]}, stdin=TEXTS[2])
    line = flow.command("printf %s '$(mw.item)' > $MW_RESULT")
    run = flow.submit()
    assert run[call].result(PATIENCE) == dict.fromkeys(TEXTS, TEXTS)
    assert run[array].result(PATIENCE) == run[fan_out].result(PATIENCE) == TEXTS
    assert [run[words].result(PATIENCE), run[line].result(PATIENCE)] == ["".join(TEXTS[:3]), TEXTS[0]]
    assert flow.submit().id == cluster._backend.look_up(queue + TEXTS[0])["id"] == run.id


@pytest.mark.parametrize("items", [None, [], ["1", 1, None, "", [], [1], "\0"]])
def test_items_of_a_function_arrive_unchanged(anywhere, items):
    flow = mw.Workflow()
    step = flow.map(tasks.echo, flow.add(tasks.echo, items).output)
    assert flow.submit()[step].result(PATIENCE) == (items or [])


@pytest.mark.parametrize(
    ("text", "item_format", "items"),
    [
        ("a b\n7", None, ["a b", "7"]),
        ("[1]", "lines", ["[1]"]),
        ('[1,"a"]', "json", [1, "a"]),
        ("1\n2", "jsonl", [1, 2]),
    ],
)
def test_items_of_a_command_have_a_format(cluster, text, item_format, items):
    flow = mw.Workflow()
    source = flow.command("cat > $MW_RESULT", stdin=text)
    step = flow.map(tasks.echo, source.items(item_format) if item_format else source.output)
    assert flow.submit()[step].result(PATIENCE) == items


@pytest.mark.parametrize("text", ['["a"]', "[]", "null"])
def test_json_of_a_command_needs_a_format(cluster, text):
    flow = mw.Workflow()
    step = flow.map(tasks.echo, flow.command("cat > $MW_RESULT", stdin=text).output)
    with pytest.raises(mw.TaskFailed, match=r'step.items\("json"\)'):
        flow.submit()[step].result(PATIENCE)


def test_items_are_only_for_a_fan_out_over_a_command():
    flow = mw.Workflow()
    with pytest.raises(TypeError, match="not a command"):
        flow.add(tasks.echo, []).items("json")
    with pytest.raises(TypeError, match="only a map"):
        flow.add(tasks.echo, flow.command("true").items("json"))


def test_teardown_needs_all_of_its_setups(anywhere):
    flow = mw.Workflow()
    good, bad = flow.add(tasks.echo.options(name='"good"'), 1), flow.add(tasks.invert, 0)
    allowed = flow.add(tasks.invert.options(allow_failure=True), 0)
    whole, partial = flow.map(tasks.invert, [1]), flow.map(tasks.invert, [1, 0])

    def teardown(*setups):
        return flow.add(tasks.echo.options(finally_=True, after=setups), "ran")

    done = [teardown(good), teardown(good, whole), teardown(good, allowed), teardown(teardown(good))]
    skipped = [teardown(bad), teardown(good, bad), teardown(partial), teardown(teardown(bad))]
    with mw.inline(raise_errors=False) if anywhere._is_inline else contextlib.nullcontext():
        run = flow.submit()
        assert run.exception(PATIENCE)
        assert [run[step].status().state for step in done + skipped] == ["done"] * 4 + ["skipped"] * 4


@pytest.mark.parametrize("has_other_step", [False, True])
@pytest.mark.parametrize(("last", "state"), [(1, "done"), (0, "skipped")])
def test_teardown_of_many_steps(cluster, last, state, has_other_step):
    flow = mw.Workflow()
    if has_other_step:
        flow.add(tasks.invert, 0)
    setups = [flow.add(tasks.invert.options(name=f"create-partition-{i}"), i or last) for i in range(60)]
    teardown = flow.add(tasks.echo.options(finally_=True, after=setups), "ran")
    run = flow.submit()
    run.exception(PATIENCE)
    assert run[teardown].status().state == state


def test_outputs_reach_an_inheriting_step(cluster):
    flow = mw.Workflow()
    sources = [flow.command("echo 7 > a.csv", outputs=["*.csv"]), flow.command("true", outputs=[])]
    step = flow.command("cat a.csv > $MW_RESULT", after=sources, inherit_files=True)
    assert flow.submit()[step].result(PATIENCE) == "7\n"


@pytest.mark.parametrize(
    ("source", "reader", "hook", "remedy"),
    [
        ({}, {"inherit_files": True}, None, r"outputs=\[\]"),
        ({"allow_failure": True}, {"finally_": True}, None, "use after_any"),
        ({}, {"if_": "scheduled == nil"}, None, "decide in the program"),
        ({"secrets": {"TOKEN": "token"}}, {}, "alert $TOKEN", "secrets of the Workflow"),
    ],
)
def test_ambiguous_workflow_is_refused(anywhere, source, reader, hook, remedy):
    flow = mw.Workflow(on_failure=hook)
    flow.command("true", after=flow.command("true", **source), **reader)
    with pytest.raises(ValueError, match=remedy):
        flow.submit()


def test_output_of_a_command_that_may_fail_is_refused(anywhere):
    for add_reader in (
        lambda flow, output: flow.add(tasks.echo, output),
        lambda flow, output: flow.map(tasks.echo, [1, {"nested": output}]),
    ):
        flow = mw.Workflow()
        add_reader(flow, flow.command("echo 3 > $MW_RESULT; exit 1", allow_failure=True).output)
        with pytest.raises(ValueError, match="let the command succeed"):
            flow.submit()


def test_command_that_may_fail_can_precede_a_step(cluster):
    flow = mw.Workflow()
    lint, count = flow.command("exit 1", allow_failure=True), flow.command("echo 3 > $MW_RESULT")
    step = flow.add(tasks.echo.options(after=lint), count.output)
    assert flow.submit()[step].result(PATIENCE) == "3\n"


def test_delay_counts_from_the_submit(cluster):
    flow = mw.Workflow()
    step = flow.command("true", after=flow.command("true", hold=True), delay="1h")
    run = flow.submit()
    assert "delay_after" not in (spec := spec_of(cluster, run[step])) and "delay" in spec
    assert run.cancel()


@pytest.mark.parametrize("is_uniform", [True, False])
def test_hooks_run_beside_their_steps(cluster, queue, is_uniform):
    other = {"queue": queue} if is_uniform else {"queue": queue + "b", "cwd": "/tmp"}
    flow = mw.Workflow(on_failure="true")
    a = flow.command("true", name="a", queue=queue, hold=True)
    b = flow.command("true", name="b", after=a, on_success="true", **other)
    plain = flow.command("true", name="c", after=a)
    assert ("hooks" in to_version2(flow._request)) != is_uniform  # A master of release 1.6.0 lacks that field.
    run = flow.submit()
    alert, hook = spec_of(cluster, run)["on_failure"], spec_of(cluster, run[b])["on_success"]
    assert (alert["queue"], alert.get("dir")) == (queue, other.get("cwd"))
    assert (hook["queue"], hook.get("dir")) == (other["queue"], other.get("cwd"))
    assert spec_of(cluster, run[plain]).get("queue", "default") == "default"
    assert run.cancel()


def test_cleanup_and_alert_run_without_a_missing_secret(cluster, queue, tmp_path):
    flow = mw.Workflow(secrets={"DB": queue}, on_failure=f"touch {tmp_path}/alerted")
    steps = [flow.command("true"), flow.command("echo $DB", finally_=True), flow.command("true", finally_=True)]
    run = flow.submit()
    assert run.exception(PATIENCE)
    assert [run[step].status().state for step in steps] == ["failed", "failed", "done"]
    eventually((tmp_path / "alerted").exists)


@pytest.mark.parametrize("condition", ["true", 'steps.source.result > "9"'])
def test_key_finds_a_workflow_of_version1(cluster, queue, condition):
    def build(argument):
        flow = mw.Workflow(key=queue)
        source = flow.add(tasks.echo.options(name="source"), argument)
        flow.add(tasks.echo.options(after=source, finally_=True, if_=condition), 1)
        return flow

    released = submit_as_released(cluster, build(12))
    assert build(12).submit().id == released["id"]
    with pytest.raises(mw.KeyUsed):
        build(13).submit()


def test_fan_out_of_version1_takes_a_number_as_its_item(cluster):
    flow = mw.Workflow()
    step = flow.map(tasks.echo, flow.add(tasks.echo, 5).output)
    ref = submit_as_released(cluster, flow)["tasks"][step.id]
    assert cluster.attach_array(ref["id"]).result(PATIENCE) == ["5"]


def test_key_finds_a_step_of_version1(cluster, queue):
    flow = mw.Workflow()
    steps = [flow.add(tasks.echo.options(key=queue), 1), flow.command("true", key=queue + "b", shell="sh")]
    released, run = submit_as_released(cluster, flow), flow.submit()
    assert [run[step].id for step in steps] == [released["tasks"][step.id]["id"] for step in steps]


@pytest.mark.parametrize("successor", [False, True])
def test_unique_key_finds_a_workflow_of_version1(cluster, queue, successor):
    flow = mw.Workflow(unique=queue, successor=successor)
    flow.command("true", hold=True)
    released, run = submit_as_released(cluster, flow), flow.submit()
    assert run.id == released["id"] and run.cancel()


def test_schedule_of_version1_keeps_its_state(cluster, queue):
    flow = mw.Workflow()
    flow.map(tasks.echo, flow.add(tasks.echo, [1]).output)
    released = {"cron": "@every 1000h", "zone": "UTC", "workflow": flow._request}
    cluster._backend.http.call("PUT", f"/schedules/{queue}", encode(released).encode())
    cluster.schedules.pause(queue)
    before = cluster.schedules.get(queue)
    cluster.schedules.put(queue, "@every 1000h", flow)
    assert cluster.schedules.get(queue) == before
    assert cluster._backend.http.call("GET", f"/schedules/{queue}")["spec"]["version"] == 2
    cluster.schedules.delete(queue)
