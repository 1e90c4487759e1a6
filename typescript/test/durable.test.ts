import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  CancelledError, defineTask, type DurableJob, type JsonOnly, PermanentError, ReceiveTimeoutError, Snooze, StepError, TaskError,
} from "mwqueue";
import { cluster, expireLease, latch, mw, serve } from "./support/dev_cluster.js";
import { eventually, instanceIn, quiet } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

let count = 0;

/** Defines a durable function without arguments under a new name. */
function durable(handler: (job: DurableJob<void>) => Promise<unknown>, retries = 0) {
  const policy = retries > 0 ? { retries, backoff: "1ms" } : {};
  return defineTask(`function-${++count}`, { durable: true, ...policy }, (_: void, job) => handler(job));
}

/** A user's generic wrapper. */
function retried<T>(job: DurableJob<void>, name: string, run: () => T & JsonOnly<Awaited<T>>): Promise<Awaited<T>> {
  return job.step<T>(name, run, { retries: 3 });
}

test("no catch or finally sees a suspension, and a step runs once", async (t) => {
  const events: string[] = [];
  const task = durable(async (job) => {
    const large = await job.step("first", () => (events.push("step"), "x".repeat(100_000)));
    try {
      await job.sleep("nap", "30d");
    } catch {
      events.push("catch");
    } finally {
      events.push("finally");
    }
    await job.sleep("past", new Date(0));
    await job.sleep("text", await retried(job, "time", () => Promise.resolve(new Date(0).toISOString())));
    return large.length;
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await eventually(async () => (await handle.status()).suspended);
  await cluster.skipSleep(handle);
  assert.equal(await handle.result(), 100_000);
  assert.equal((await handle.status()).suspended, false);
  assert.deepEqual(events, ["step", "finally"]);
});

test("a step records its duration", async (t) => {
  const task = durable(async (job) => {
    await job.step("fails", () => sleep(25).then(() => Promise.reject(new Error("no")))).catch(() => undefined);
    await job.step("succeeds", () => sleep(25));
    await job.sleep("nap", "0s");
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await handle.result();
  const status = JSON.parse(await mw(["status", "-o", "json", handle.id])) as { durable: { entries: { took?: number }[] } };
  assert.deepEqual(status.durable.entries.map(({ took }) => took && took >= 0.02), [true, true, undefined]);
});

test("a misuse fails the task permanently, even if the function catches it", async (t) => {
  const child = defineTask("shares_a_name", { hold: true }, (n: number) => n);
  const cases: [(job: DurableJob<void>) => Promise<unknown>, RegExp][] = [
    [(job) => job.step("a", () => 1).then(() => job.sleep("a", "1s")), /two calls have the name "a"/],
    [(job) => job.submit("a", child, 1).then(() => job.submit("a", child, 2)), /two calls have the name "a"/],
    [(job) => job.step("outer", () => job.step("inner", () => 1)), /the step "outer" calls the step "inner"/],
    [(job) => Promise.all([job.sleep("a", "1h"), job.receive("b")]), /concurrently; await each, or use select/],
    [(job) => job.step("a", (): unknown => new Date()), /is an instance of Date/],
    [(job) => job.sleep("a", 5 as never), /must be a duration with a unit/],
    [(job) => job.sleep("a", new Date("never")), /needs a valid Date/],
    [(job) => Promise.resolve(void job.step("a", () => 1).then(() => job.sleep("b", "1h"))), /returned before the sleep "b"/],
    [(job) => Promise.resolve(void job.step("a", () => assert.fail("broken"))), /has not awaited the step "a"; .*broken/],
    [(job) => job.step("", () => 1), /must be its name/],
  ];
  const tasks = cases.map(([call]) => durable((job) => call(job).catch(() => "swallowed"), 3));
  serve(t, tasks);
  for (const [i, task] of tasks.entries()) {
    const handle = await cluster.client.submit(task);
    await assert.rejects(handle.result(), cases[i]?.[1] as RegExp);
    assert.equal((await handle.status()).attempts, 1);
  }
});

test("a race fails the task before either branch has an effect", async (t) => {
  const effects: string[] = [];
  const child = defineTask("racer", { hold: true }, () => 1);
  const pay = (job: DurableJob<void>) => job.step("pay", () => effects.push("pay"));
  const results = async (job: DurableJob<void>) => {
    const children = [await job.submit("a", child, undefined), await job.submit("b", child, undefined)];
    return children.map((each) => each.result());
  };
  const races: ((job: DurableJob<void>) => Promise<unknown>)[] = [
    (job) => Promise.race([pay(job), sleep(1)]),
    (job) => Promise.any([sleep(1), pay(job).then(String).finally(() => undefined)]),
    (job) => Promise.race([job.sleep("a", "1h"), pay(job)]),
    async (job) => Promise.race(await results(job)),
    async (job) => Promise.any(await results(job)),
  ];
  const tasks = races.map((race) => durable(async (job) => {
    await race(job).catch(() => undefined);
    await job.step("next", () => effects.push("next"));
  }, 3));
  serve(t, tasks);
  for (const task of tasks) {
    await assert.rejects((await cluster.client.submit(task)).result(), /is in a Promise.race or Promise.any.*with select/);
  }
  assert.deepEqual(effects, []);
});

test("branches with several steps, and a race inside a step, are not refused", async (t) => {
  const task = durable(async (job) => {
    const race = async (name: string): Promise<number> => {
      await sleep(1);
      const first = await job.step(`${name} 1`, () => Promise.race([Promise.resolve(1), new Promise<never>(() => undefined)]));
      return first + (await Promise.resolve(job.step(`${name} 2`, () => 2)));
    };
    const sums = await Promise.all([race("a"), race("b"), job.step("c", () => 3)]);
    await Promise.allSettled([job.sleep("nap", "1h")]);
    return [sums, typeof new Error().stack];
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await cluster.skipSleep(handle);
  assert.deepEqual(await handle.result(), [[3, 3, 3], "string"]);
});

test("parallel steps finish before a suspension, and in the same order in a replay", async (t) => {
  const orders: string[] = [];
  const [fastIsStored, store] = latch();
  const task = durable(async (job) => {
    const order: string[] = [];
    const slow = job.step("slow", () => fastIsStored.then(() => sleep(50))).then(() => orders.push([...order, "slow"].join()));
    const fast = job.step("fast", () => "x".repeat(10_000)).then(() => (order.push("fast"), store()));
    await Promise.all([slow, fast, job.sleep("nap", "1h")]);
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await cluster.skipSleep(handle);
  await handle.result();
  assert.deepEqual(orders, ["fast,slow", "fast,slow"]);
});

test("a step retries with one key, a long backoff suspends, and a replay gets the same error", async (t) => {
  const keys: string[] = [];
  const errors: unknown[] = [];
  class Declined extends Error {
    code = 402;
  }
  const task = durable(async (job) => {
    await job.step("charge", ({ idempotencyKey }) => {
      throw keys.push(idempotencyKey) === 1 ? new Snooze("1ms") : new Declined("no funds");
    }, { retries: 1, backoff: "1h" }).catch((error: unknown) => {
      assert.ok(error instanceof StepError);
      errors.push({ ...error.cause, message: error.cause.message, stack: undefined });
    });
    await job.sleep("nap", "1h");
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await cluster.skipSleep(handle);
  await cluster.skipSleep(handle);
  await handle.result();
  assert.deepEqual(keys, [keys[0], keys[0], keys[0]]);
  const error = { name: "Declined", message: "no funds", code: 402, stack: undefined };
  assert.deepEqual(errors, [error, error]);
});

test("a success waits for the steps of a branch that the function has not awaited", async (t) => {
  const runs: string[] = [];
  const task = durable((job) => {
    void job.step("a", () => runs.push("a")).then(() => job.step("b", () => runs.push("b")));
    return Promise.resolve();
  });
  serve(t, [task]);
  await (await cluster.client.submit(task)).result();
  assert.deepEqual(runs, ["a", "b"]);
});

test("a function can await a failed call late, and can ignore the second failure of Promise.all", async (t) => {
  const task = durable(async (job) => {
    const fail = (name: string): Promise<never> => job.step(name, () => assert.fail(name));
    const early = fail("early");
    await job.step("between", () => 1);
    try {
      await early;
    } catch {
      return Promise.all([fail("a"), fail("b")]).catch(() => "handled");
    }
  });
  serve(t, [task]);
  assert.equal(await (await cluster.client.submit(task)).result(), "handled");
});

test("a compensation follows the steps of the other branches, also in a replay", async (t) => {
  const soldOut = defineTask("sold-out", {}, () => assert.fail("sold out"));
  const failures: ((job: DurableJob<void>) => Promise<unknown>)[] = [
    (job) => job.step("car", () => assert.fail("sold out")),
    (job) => Promise.all(["car", "boat"].map((name) => job.step(name, () => assert.fail("sold out")))),
    (job) => job.send("car", "task-2000000000", "book"),
    async (job) => (await job.submit("car", soldOut, undefined)).result(),
  ];
  serve(t, [soldOut]);
  for (const fail of failures) {
    const seen: number[] = [];
    const task = durable(async (job) => {
      let booked = 0;
      const book = async (): Promise<void> => {
        for (; booked < 8; booked++) await job.step(`night ${booked}`, () => undefined);
      };
      await Promise.all([fail(job), book()]).catch(() => seen.push(booked));
      await job.sleep("nap", "1h");
    });
    serve(t, [task]);
    const handle = await cluster.client.submit(task);
    await eventually(() => seen.length); // The wait for the child is over, so the next suspension is the sleep.
    await cluster.skipSleep(handle);
    await handle.result();
    assert.deepEqual(new Set(seen), new Set([8]));
    assert.ok(seen.length >= 2);
  }
});

test("an attempt that has made progress is not the last", async (t) => {
  const task = durable(async (job) => {
    if (job.attempt === 1) throw new Error("again");
    const before = job.isLastAttempt;
    await job.step("a", () => 1);
    return [before, job.isLastAttempt];
  }, 1);
  serve(t, [task]);
  assert.deepEqual(await (await cluster.client.submit(task)).result(), [true, false]);
});

test("a function continues as new with null, and without arguments", async (t) => {
  const seen: unknown[] = [];
  const task = defineTask("continuing", { durable: true }, async (args: number | null | undefined, job) => {
    seen.push(args);
    if (seen.length < 3) await job.continueAsNew(args === null ? undefined : null);
  });
  serve(t, [task]);
  await (await cluster.client.submit(task, 1)).result();
  assert.deepEqual(seen, [1, null, undefined]);
});

test("a resume repeats only the failed step", async (t) => {
  const runs: string[] = [];
  const task = durable(async (job) => {
    await job.step("a", () => runs.push("a"));
    await job.step("b", () => (runs.push("b") < 3 ? Promise.reject(new PermanentError("broken")) : 0), { retries: 3 });
  }, 3);
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await assert.rejects(handle.result(), /the step "b" failed: PermanentError: broken/);
  await (await handle.resume()).result();
  assert.deepEqual(runs, ["a", "b", "b"]);
});

test("a function receives messages, times out, and never publishes an older state", async (t) => {
  const seenInReplays: unknown[] = [];
  const task = durable(async (job) => {
    await job.publishState("new");
    if (job.attempt > 2) seenInReplays.push(await job.client.task(job.taskId).publishedState());
    const timeout = await job.receive("never", { timeout: "1h" }).catch((error) => error instanceof ReceiveTimeoutError);
    await job.publishState("waiting");
    return [timeout, await job.receive("note"), await job.receive("second note", { topic: "note" })];
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await cluster.skipSleep(handle);
  await eventually(async () => (await handle.status()).attempts === 2);
  await handle.send("note", null, { key: "once" });
  await handle.send("note", null, { key: "once" });
  await mw(["send", handle.id, "note", "plain text"]);
  assert.deepEqual(await handle.result(), [true, null, "plain text"]);
  assert.deepEqual(new Set(seenInReplays), new Set(["waiting"]));
  assert.equal(await handle.publishedState(), "waiting");
});

test("children are submitted once, get messages, race, and fail with a TaskError", async (t) => {
  let failures = 0;
  const listener = durable((job) => job.receive("go"));
  const failing = defineTask("failing", {}, () => Promise.reject(new Error(`failure ${++failures}`)));
  const parent = durable(async (job) => {
    const [good, bad] = await Promise.all([job.submit("good", listener), job.submit("bad", failing)]);
    const { winner } = await job.select("first", { good: { child: good }, bad: { child: bad }, late: { after: "1h" } });
    await job.send("start", good.id, "go", { n: 1 });
    const error = await bad.result().catch((e: unknown) => e instanceof TaskError && e.taskId === bad.id && e.state);
    return [winner, error, await good.result(), await good.result()];
  });
  serve(t, [parent, listener, failing]);
  assert.deepEqual(await (await cluster.client.submit(parent)).result(), ["bad", "failed", { n: 1 }, { n: 1 }]);
  assert.equal(failures, 1);
});

test("a batch of children is submitted once, even if a crash loses its entry", async (t) => {
  const child = defineTask("batched", { hold: true }, (n: number) => 2 * n);
  const seen: string[][] = [];
  const parent = durable(async (job) => {
    const children = await job.submitMany("all", child, Array.from({ length: 501 }, (_, i) => i));
    seen.push(children.map(({ id }) => id));
    assert.deepEqual(await job.submitMany("none", child, []), []);
    const keyed = await job.submitMany("keyed", child, new Set([20, 21]), { key: "batch", hold: false });
    await job.sleep("nap", "1h");
    return Promise.all(keyed.map((each) => each.result()));
  });
  let hasCrashed = false;
  const proxy = await startProxy(cluster.env.MW_URL, (_, body) => {
    if (hasCrashed || !/"n":2.*"name":"all".*"value"/.test(body)) return undefined;
    hasCrashed = true;
    return { status: 409, headers: { "mw-master": "true" }, body: '{"code":"stale_attempt","message":"revoked"}' };
  });
  serve(t, [parent, child], { url: proxy.url });
  t.after(proxy.close);
  const handle = await cluster.client.submit(parent);
  await cluster.skipSleep(handle);
  assert.deepEqual(await handle.result(), [40, 42]);
  assert.ok(hasCrashed);
  assert.deepEqual(seen.at(-1), seen[0]);

  const stored: string[] = [];
  for await (const { id } of cluster.client.tasks(child, { states: ["held"] })) stored.unshift(id);
  assert.equal(stored.length, 501);
  assert.deepEqual(seen[0], stored);
  assert.equal(await cluster.client.task("key=batch/1").result(), 42);
});

test("a replay refuses a batch of another size", async (t) => {
  const child = defineTask("resized", { hold: true }, () => undefined);
  for (const sizes of [[0, 1], [2, 1], [500, 501]]) {
    const parent = durable(async (job) => {
      await job.submitMany("all", child, new Array<void>(sizes[job.attempt - 1] ?? 0)).catch(() => undefined);
      throw new Snooze("1ms");
    }, 3);
    serve(t, [parent]);
    await assert.rejects((await cluster.client.submit(parent)).result(), /another number of children as "all"/);
  }
});

test("a rejected child fails its batch, and a resume adds only the missing children", async (t) => {
  let runs = 0;
  const child = defineTask("contested", {}, (n: number) => (runs++, n));
  let items = [1, 2];
  await cluster.client.submit(child, 3, { key: "contested/1" });
  const parent = durable(async (job) => {
    const children = await job.submitMany("all", child, items, { key: "contested" });
    return children[0]?.result();
  });
  serve(t, [parent, child]);
  const handle = await cluster.client.submit(parent);
  await assert.rejects(handle.result(), /the step "all" failed: ApiError/);
  items = [1, 3];
  assert.equal(await (await handle.resume()).result(), 1);
  assert.equal(runs, 2);
});

test("a parent continues after its failed child is resumed", async (t) => {
  let [failed, held] = ["", ""];
  const child = defineTask("flaky", {}, (n: number, job) => {
    if (failed) return n;
    failed = job.taskId;
    throw new Error("broken");
  });
  const parent = durable(async (job) => {
    const children = [await job.submit("a", child, 1), await job.submit("b", child, 2, { hold: true })] as const;
    held = children[1].id;
    return Promise.all(children.map((each) => each.result()));
  });
  serve(t, [parent, child]);
  const handle = await cluster.client.submit(parent);
  await assert.rejects(handle.result(), /broken/);
  await cluster.client.task(failed).resume();
  const resumed = await handle.resume();
  await cluster.client.task(held).release();
  assert.deepEqual(await resumed.result(), [1, 2]);
});

test("a lost lease ends a write to the journal, so the worker survives", async (t) => {
  const [ready, info] = latch<string>();
  const [refused, refuse] = latch();
  let cutOff = "no instance";
  const proxy = await startProxy(cluster.env.MW_URL, (path) => {
    if (!path.endsWith(`${cutOff}/entries`)) return undefined;
    refuse();
    return "unavailable";
  });
  const task = durable((job) => job.step("cut", () => job.attempt));
  serve(t, [task], { url: proxy.url, logger: { ...quiet, info } });
  t.after(proxy.close);
  cutOff = instanceIn(await ready);
  const handle = await cluster.client.submit(task);
  await refused;
  await expireLease(cutOff);
  assert.equal(await handle.result(), 2);
});

test("a cancellation stops a running step, and lets the function compensate", async (t) => {
  const [started, start] = latch();
  const events: string[] = [];
  const task = durable(async (job) => {
    try {
      await job.step("work", ({ signal }) => (start(), sleep(100_000, undefined, { signal })));
    } catch (error) {
      await job.step("undo", () => events.push(error instanceof CancelledError ? "undo" : String(error)));
      throw error;
    }
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await started;
  await handle.cancel();
  await assert.rejects(handle.result(), { state: "cancelled" });
  assert.deepEqual(events, ["undo"]);
});

test("a step and a task can return Promise.all of functions without a result", async (t) => {
  const send = (): Promise<void> => Promise.resolve();
  const task = defineTask("mailing", { durable: true }, async (_: void, job) => {
    return Promise.all([send(), job.step("mail", () => Promise.all([send(), send()]))]);
  });
  serve(t, [task]);
  assert.deepEqual(await (await cluster.client.submit(task)).result(), [null, [null, null]]);
});

test("a failed step keeps the causes of its error", async (t) => {
  const refused = Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" });
  const circular = new Error("é".repeat(5000));
  circular.cause = circular;
  const seen: unknown[] = [];
  const task = durable(async (job) => {
    await job.step("large", () => Promise.reject(circular)).catch((error: StepError) => seen.push(error.cause.message.length));
    const failure = new TypeError("fetch failed", { cause: new AggregateError([refused]) });
    await job.step("get", () => Promise.reject(failure)).catch((error: StepError) => {
      seen.push(((error.cause.cause as Error).cause as typeof refused).code);
      throw error;
    });
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await assert.rejects(handle.result(), /"get" failed: TypeError: fetch failed; caused by Error: connect ECONNREFUSED$/);
  assert.deepEqual(seen, [1000, "ECONNREFUSED"]);
  assert.match(await handle.logs({ stream: "stderr" }), /Caused by: Error: connect ECONNREFUSED/);
});

test("after a resume, the original ID sends and cancels, but reads its own run", async (t) => {
  let isBroken = true;
  const task = durable(async (job) => {
    await job.step("check", () => assert.ok(!isBroken));
    await job.publishState(await job.receive("note"));
    await job.sleep("nap", "1h");
  });
  serve(t, [task]);
  const original = await cluster.client.submit(task);
  await assert.rejects(original.result(), { state: "failed" });
  isBroken = false;
  const resumed = await original.resume();
  await original.send("note", "hello");
  await eventually(async () => (await resumed.publishedState()) === "hello");
  assert.equal(await original.cancel(), true);
  await assert.rejects(resumed.result(), { state: "cancelled" });
  await assert.rejects(original.result(), { state: "failed" });
});
