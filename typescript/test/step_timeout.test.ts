import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { defineTask, type Step, type StepError } from "mwqueue";
import { stuckStep } from "./programs/stuck_step.js";
import { cluster, latch, serve } from "./support/dev_cluster.js";
import { Daemon, eventually } from "./support/processes.js";

const causeOf = (error: StepError): string => error.cause.name;

test("a timeout is thrown at the deadline, and a replay does not see the late result", async (t) => {
  const effects: string[] = [];
  const [payment, pay] = latch<string>();
  const order = defineTask("order", { durable: true }, async (_: void, job) => {
    const outcome = await job.step("pay", () => payment, { timeout: "10ms" }).catch(causeOf);
    const action = outcome === "paid" ? "ship" : "cancel";
    await job.step(action, () => effects.push(action));
    await job.sleep("grace", "1h");
    return outcome;
  });
  serve(t, [order]);
  const task = await cluster.client.submit(order);
  await eventually(() => effects.length > 0);
  pay("paid");
  await cluster.skipSleep(task);
  assert.equal(await task.result(), "TimeoutError");
  assert.deepEqual(effects, ["cancel"]);
});

test("neither the step's retry nor the task's retry overlaps a late function", async (t) => {
  const events: string[] = [];
  const other = defineTask("other", {}, () => undefined);
  const late = async ({ signal }: Step): Promise<void> => {
    events.push("start");
    await once(signal, "abort");
    for (let i = 0; i < 3; i++) await (await cluster.client.submit(other)).result(); // This takes longer than a retry.
    events.push((signal.reason as Error).name);
    throw new Error("late");
  };
  const slow = defineTask("slow", { durable: true, retries: 1, backoff: "1ms" }, (_: void, job) => {
    return job.step("call", late, { timeout: "10ms", retries: 1, backoff: "1ms" });
  });
  serve(t, [slow, other], { concurrency: 4 });
  await assert.rejects((await cluster.client.submit(slow)).result(), /"call" failed: TimeoutError: .* timeout of 10ms/);
  assert.deepEqual(events, Array.from({ length: 4 }, () => ["start", "TimeoutError"]).flat());
});

test("the deadline decides even if the step blocks the event loop", async (t) => {
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20) && "finished";
  const blocker = defineTask("blocker", { durable: true }, (timeout: string, job) => {
    return job.step("block", block, { timeout }).catch(causeOf);
  });
  serve(t, [blocker]);
  const resultWith = async (timeout: string) => (await cluster.client.submit(blocker, timeout)).result();
  assert.equal(await resultWith("1ms"), "TimeoutError");
  assert.equal(await resultWith("30d"), "finished");
  await assert.rejects(resultWith("5"), /the timeout of the step "block" must be a duration/);
  await assert.rejects(resultWith("0s"), /omit it for no limit/);
});

test("a cancellation aborts a step that has a timeout", async (t) => {
  const [started, start] = latch();
  const hang = async ({ signal }: Step): Promise<void> => {
    start();
    await once(signal, "abort");
    signal.throwIfAborted();
  };
  const patient = defineTask("patient", { durable: true }, (_: void, job) => job.step("hang", hang, { timeout: "1h" }));
  serve(t, [patient]);
  const task = await cluster.client.submit(patient);
  await started;
  assert.equal(await task.cancel(), true);
});

test("killAfter bounds the wait for a step that never returns", async (t) => {
  const worker = Daemon.worker("stuck_step.js", ["--kill-after=100ms"], cluster.env);
  t.after(() => worker.kill());
  await worker.logged(/ready as/);
  const task = await cluster.client.submit(stuckStep);
  assert.equal(await worker.exited, "SIGKILL");
  assert.equal((await task.status()).finished, false);
});
