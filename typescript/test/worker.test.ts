import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { defineTask, type Job, type JobAbortedError, PermanentError, Snooze, Worker } from "mwqueue";
import { cluster, expireLease, latch, mw, serve } from "./support/dev_cluster.js";
import { eventually, instanceIn, quiet, reservedAddress } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

/** Returns a task whose first attempt waits for its signal and then returns normally, and the reasons that it saw. */
function abortable(name: string) {
  const [started, start] = latch();
  const reasons: string[] = [];
  const task = defineTask(name, {}, async (_: void, job) => {
    if (job.attempt > 1) return "complete";
    start();
    await once(job.signal, "abort");
    reasons.push((job.signal.reason as JobAbortedError).reason);
    return "partial";
  });
  return { task, started, reasons };
}

test("a worker uses all of its slots and no more, and serves only its queues", async (t) => {
  const [full, fill] = latch();
  let running = 0;
  let peak = 0;
  const busy = defineTask("busy", { queue: "night" }, async () => {
    peak = Math.max(peak, ++running);
    if (running === 3) fill();
    await full;
    await sleep(1);
    running--;
  });
  const elsewhere = await cluster.client.submit(busy, undefined, { queue: "day" });
  serve(t, [busy], { concurrency: 3, queues: ["night"] });
  await Promise.all((await cluster.client.submitMany(busy, new Array<void>(30))).map((task) => task.result()));
  assert.equal(peak, 3);
  assert.equal((await elsewhere.status()).state, "waiting");
});

test("failures use retries, unless they are permanent or snoozes", async (t) => {
  const lastAttempts: boolean[] = [];
  const failing = defineTask("failing", { retries: 2, backoff: "1ms" }, (how: string, job): unknown => {
    if (how === "snooze" && job.attempt < 5) throw new Snooze("1ms");
    if (how === "permanent") throw new PermanentError("never");
    if (how === "job") return job;
    if (how === "null") throw null as unknown as Error;
    if (how !== "error") return job.attempt;
    lastAttempts.push(job.isLastAttempt);
    throw new RangeError("outer", { cause: new Error("inner") });
  });
  serve(t, [failing]);
  assert.equal(await (await cluster.client.submit(failing, "snooze")).result(), 5);
  const cases = [["permanent", /never/, 1], ["job", /result is an instance of Job/, 1], ["null", /null/, 3]] as const;
  for (const [how, message, attempts] of cases) {
    const task = await cluster.client.submit(failing, how);
    await assert.rejects(task.result(), message);
    assert.equal((await task.status()).attempts, attempts, how);
  }
  const task = await cluster.client.submit(failing, "error");
  await assert.rejects(task.result(), /RangeError: outer; caused by Error: inner$/);
  assert.deepEqual(lastAttempts, [false, false, true]);
  assert.match(await task.logs({ stream: "stderr" }), /worker\.test\.js[^]*Caused by: Error: inner/);
});

test("every job starts in the async context of its worker", async (t) => {
  const tenant = new AsyncLocalStorage<string>();
  const report = defineTask("report", {}, (name: string) => {
    const inherited = tenant.getStore();
    tenant.enterWith(name);
    return inherited;
  });
  const tasks = await cluster.client.submitMany(report, ["ann", "bob", "cy"]);
  tenant.run("worker", () => serve(t, [report]));
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result())), ["worker", "worker", "worker"]);
  assert.equal(await (await cluster.client.submit(report, "dee")).result(), "worker");
});

test("progress and logs are live, and secrets are masked", async (t) => {
  await mw(["secret", "set", "db"], "hunter2hunter2");
  const [finished, finish] = latch();
  const chatty = defineTask("chatty", { secrets: { DB: "db" }, env: { MODE: "fast" } }, async (_: void, job) => {
    job.log("using %s", job.secrets.DB, job.env.MODE);
    job.progress(0.1);
    job.progress(0.5, "half");
    await finished;
    job.log("bye");
    return job.secrets.DB?.length;
  });
  serve(t, [chatty]);
  t.signal.addEventListener("abort", () => finish());
  const task = await cluster.client.submit(chatty);
  await eventually(async () => (await task.progress())?.text === "half");
  await eventually(async () => (await task.logs()) === "using *** fast\n");
  finish();
  assert.equal(await task.result(), 14);
  assert.equal(await task.logs(), "using *** fast\nbye\n");
});

test("a timeout and a cancellation abort the signal, and decide the outcome", async (t) => {
  for (const [reason, timeout, state] of [["timeout", "50ms", "timed_out"], ["cancelled", "30d", "cancelled"]] as const) {
    const { task, started, reasons } = abortable(reason);
    serve(t, [task]);
    const handle = await cluster.client.submit(task, undefined, { timeout });
    await started;
    if (reason === "cancelled") assert.equal(await handle.cancel(), true);
    await assert.rejects(handle.result(), { state });
    assert.deepEqual(reasons, [reason]);
  }
});

test("an expiry aborts the signal, and decides the outcome", async (t) => {
  const { task, reasons } = abortable("expired");
  serve(t, [task]);
  for (let seconds = 0.5; reasons.length === 0; seconds *= 2) { // A task can also expire before it starts.
    const handle = await cluster.client.submit(task, undefined, { expire: `${seconds}s` });
    await assert.rejects(handle.result(), { state: "expired" });
  }
  assert.deepEqual(reasons, ["expired"]);
});

test("a drain timeout aborts the job, which runs again without a retry", async (t) => {
  const { task, started, reasons } = abortable("shutdown");
  const worker = serve(t, [task], { drainTimeout: "10ms" });
  const handle = await cluster.client.submit(task);
  await started;
  await worker.close();
  assert.deepEqual(reasons, ["shutdown"]);
  serve(t, [task]);
  assert.equal(await handle.result(), "complete");
});

test("a signal only drains, even if the application closes the worker and npm repeats the signal", async (t) => {
  const [started, start] = latch<AbortSignal>();
  const [finished, finish] = latch();
  const task = defineTask("signalled", {}, (_: void, job) => (start(job.signal), finished));
  const on = t.mock.method(process, "on");
  const worker = new Worker([task], { url: cluster.env.MW_URL, token: cluster.env.MW_TOKEN, logger: quiet });
  const running = worker.run();
  const onSigterm = on.mock.calls.find((call) => call.arguments[0] === "SIGTERM")?.arguments[1] as () => void;
  await cluster.client.submit(task);
  const signal = await started;
  void worker.close();
  const time = process.hrtime();
  const frozenClock = t.mock.method(process, "hrtime", () => time);
  onSigterm();
  onSigterm();
  frozenClock.mock.restore();
  finish();
  await running;
  assert.equal(signal.aborted, false);
});

test("a lost lease aborts the job, and the worker registers again", async (t) => {
  const { task, started, reasons } = abortable("lease");
  const [ready, info] = latch<string>();
  serve(t, [task], { logger: { ...quiet, info } });
  const handle = await cluster.client.submit(task);
  await started;
  await expireLease(instanceIn(await ready));
  assert.equal(await handle.result(), "complete");
  assert.deepEqual(reasons, ["lease_lost"]);
});

test("a handler that ignores its timeout delays its retry, even beyond the master's grace period", async (t) => {
  const events: string[] = [];
  const slow = defineTask("slow", {}, async (_: void, job) => {
    events.push(`start ${job.attempt}`);
    if (job.attempt === 3 && (await isRevokedAfterTimeout(job))) events.push("revoked");
    events.push(`end ${job.attempt}`);
  });
  const handle = cluster.client.task(await mw([...submitWithTimeout, "--handler=slow", "--retries=1", "--backoff=1ms", "null"]));
  // After two worker crashes, the task is isolated, and the master knows when its attempts start.
  for (const attempts of [1, 2]) {
    const { instance } = await post<{ instance: string }>("", { name: "crashing", handlers: ["slow"] });
    await eventually(async () => (await post<{ jobs: unknown[] }>(`/${instance}/fetch`, { max: 1, wait: 5 })).jobs.length);
    await expireLease(instance);
    await eventually(async () => (await handle.status()).attempts === attempts);
  }
  serve(t, [slow], { concurrency: 4 });
  // A stall can make the retry time out too, so only the order of the attempts is certain.
  await eventually(async () => (await handle.status()).finished);
  assert.deepEqual(events, ["start 3", "end 3", "start 4", "end 4"]);
});

test("an at-most-once task ends only when its handler returns", async (t) => {
  const [isRevoked, tell] = latch<boolean>();
  const slow = defineTask("once", {}, async (_: void, job) => tell(await isRevokedAfterTimeout(job)));
  serve(t, [slow]);
  const handle = cluster.client.task(await mw([...submitWithTimeout, "--handler=once", "--at-most-once", "null"]));
  await assert.rejects(handle.result(), { state: "timed_out" });
  assert.equal(await isRevoked, false);
});

const submitWithTimeout = ["submit", "--detach", "--timeout=100ms", "--grace=100ms"];

/** Sends a request of the remote worker protocol. */
async function post<T>(path: string, body: object): Promise<T> {
  const headers = { authorization: `Bearer ${cluster.env.MW_TOKEN}`, "content-type": "application/json" };
  const url = `${cluster.env.MW_URL}/v1/remote-workers${path}`;
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  return (await response.json()) as T;
}

/** Reports whether a heartbeat after the grace period ends an attempt whose handler is still running. */
async function isRevokedAfterTimeout(job: Job): Promise<boolean> {
  await once(job.signal, "abort");
  await sleep(200);
  const handle = cluster.client.task(job.taskId);
  const isRevoked = async (): Promise<boolean> => (await handle.status()).attempts >= job.attempt;
  for (const text of ["first", "second"]) { // The second heartbeat follows the response to the first.
    job.progress(0, text);
    await eventually(async () => (await handle.progress())?.text === text || isRevoked());
  }
  return isRevoked();
}

test("a closing worker finishes its job, and returns the jobs that it has fetched", async (t) => {
  const [finished, finish] = latch();
  let started = 0;
  const job = defineTask("closing", {}, async (_: number, { attempt }) => {
    if (++started === 51) await finished;
    return attempt;
  });
  const tasks = await cluster.client.submitMany(job, Array.from({ length: 100 }, (_, i) => i));
  const worker = serve(t, [job], { drainTimeout: undefined });
  await eventually(() => started === 51);
  const closed = worker.close();
  finish();
  await closed;
  assert.equal(started, 51);
  serve(t, [job]);
  assert.deepEqual(new Set(await Promise.all(tasks.map((task) => task.result()))), new Set([1]));
});

test("a worker closes at once when it is idle, starting or unreachable", async () => {
  const idle = defineTask("idle", {}, () => undefined);
  for (const state of ["idle", "starting", "unreachable"]) {
    const [ready, log] = latch<string>();
    const url = state === "unreachable" ? `http://${await reservedAddress()}` : cluster.env.MW_URL;
    const worker = cluster.startWorker([idle], { url, logger: { info: log, warn: log } });
    if (state !== "starting") await ready;
    const began = performance.now();
    await worker.close();
    assert.ok(performance.now() - began < 9000, state); // A fetch waits for 10 s.
  }
});

test("a rejected token ends the worker", async () => {
  const worker = new Worker([defineTask("a", {}, () => 1)], { url: cluster.env.MW_URL, token: "wrong" });
  await assert.rejects(worker.run(), { code: "unauthenticated" });
});

test("a parent lends its only slot, and its retry has new children", async (t) => {
  const children = new Set<string>();
  const child = defineTask("child", {}, (n: number) => n + 1);
  const parent = defineTask("parent", { retries: 1, backoff: "1ms" }, async (_: void, job) => {
    const task = await job.client.submit(child, 1);
    children.add(task.id);
    const result = await task.result();
    if (job.attempt === 1) throw new Error("again");
    return result + (await (await cluster.client.submit(child, 10)).result());
  });
  serve(t, [parent, child]);
  const task = await cluster.client.submit(parent);
  assert.equal(await task.result(), 13);
  assert.equal(children.size, 2);
  assert.match(await mw(["status", "-o", "json", [...children][0] ?? ""]), new RegExp(`"parent": ?"${task.id}"`));
});

test("only a failure of a task or a step leads to new children", async (t) => {
  const child = defineTask("kept", {}, (ok: boolean) => {
    if (!ok) throw new Error("broken");
  });
  let rounds: string[][] = [];
  async function submitAndEnd(job: Job): Promise<void> {
    const tasks = [
      await job.client.submit(child, true),
      ...await job.client.submitMany(child, [true, true]),
      await job.client.submit(child, false, { atMostOnce: true }),
      await job.client.submit(child, false),
    ];
    await Promise.allSettled(tasks.map((task) => task.result()));
    rounds.push(tasks.map((task) => task.id));
    if (rounds.length < 4) throw rounds.length === 2 ? new Error("again") : new Snooze("1ms");
  }
  const retry = { retries: 1, backoff: "1ms" };
  const plain = defineTask("plain_parent", retry, (_: void, job) => submitAndEnd(job));
  const durable = defineTask("step_parent", { durable: true }, (_: void, job) => job.step("a", () => submitAndEnd(job), retry));
  serve(t, [child, plain, durable]);
  for (const parent of [plain, durable]) {
    rounds = [];
    await (await cluster.client.submit(parent)).result();
    const firstRounds = rounds.map((ids) => ids.map((id) => rounds.findIndex((round) => round.includes(id))));
    assert.deepEqual(firstRounds, [[0, 0, 0, 0, 0], [0, 0, 0, 0, 1], [2, 2, 2, 2, 2], [2, 2, 2, 2, 3]]);
    assert.equal(new Set(rounds[0]).size, 5);
  }
});

test("a parent cannot wait for a child that needs the parent's order key", async (t) => {
  const child = defineTask("ordered", {}, () => "child");
  const plain = defineTask("plain-parent", {}, async (orderKey: string, job) => {
    return (await job.client.submit(child, undefined, { orderKey })).result();
  });
  const durable = defineTask("durable-parent", { durable: true }, async (orderKey: string, job) => {
    return (await job.submit("child", child, undefined, { orderKey })).result();
  });
  serve(t, [child, plain, durable]);
  for (const parent of [plain, durable]) {
    const orderKey = parent.name;
    assert.equal(await (await cluster.client.submit(parent, "other", { orderKey })).result(), "child");
    await assert.rejects((await cluster.client.submit(parent, orderKey, { orderKey })).result(), /holds the order key/);
  }
});

test("a large result that cannot be stored yet does not delay other tasks, and is not computed again", async (t) => {
  let refusals = 0;
  let isDown = true;
  const proxy = await startProxy(cluster.env.MW_URL, (_, body) => {
    if (!isDown || body.length < 100_000) return undefined;
    refusals++;
    return "unavailable";
  });
  const sized = defineTask("sized", {}, (size: number, job) => "x".repeat(size) + job.attempt);
  serve(t, [sized], { url: proxy.url, concurrency: 2 });
  t.after(proxy.close);
  const large = await cluster.client.submit(sized, 200_000);
  await eventually(() => refusals);
  assert.equal(await (await cluster.client.submit(sized, 1)).result(), "x1");
  isDown = false;
  assert.equal(await large.result(), `${"x".repeat(200_000)}1`);
});
