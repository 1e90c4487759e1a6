import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { defineTask, type DurableJob } from "mwqueue";
import { cluster, latch, mw, serve } from "./support/dev_cluster.js";
import { eventually, packageRoot } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

const raceName = "(race)";
let count = 0;

function durable(handler: (job: DurableJob<void>) => Promise<unknown>) {
  return defineTask(`ordered-${++count}`, { durable: true }, (_: void, job) => handler(job));
}

function isInTime(work: Promise<unknown>, deadline: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    void deadline.then(() => resolve(false));
    work.then(() => resolve(true), reject);
  });
}

async function stepsOf(id: string): Promise<string[]> {
  const text = await mw(["status", "-o", "json", id]);
  const status = JSON.parse(text) as { durable?: { entries: { kind: string; name: string }[] } };
  return (status.durable?.entries ?? []).filter(({ kind }) => kind === "step").map(({ name }) => name);
}

for (const payment of ["ends after the compensation", "ends during the compensation", "is never stored"]) {
  test(`a replay repeats a timeout if the payment ${payment}`, async (t) => {
    const effects: string[] = [];
    const [paid, finishPayment] = latch();
    const task = durable(async (job) => {
      const pay = job.step("pay", () => paid);
      if (await isInTime(pay, sleep(100))) return job.step("ship", () => effects.push("ship"));
      await job.step("cancel", async () => {
        effects.push("cancel");
        if (payment !== "ends during the compensation") return;
        finishPayment();
        await pay;
      });
      finishPayment();
      await job.sleep("grace", "1h");
      return "cancelled";
    });
    let mustCrash = payment === "is never stored";
    const proxy = await startProxy(cluster.env.MW_URL, (_, body) => {
      if (!mustCrash || !body.includes('"name":"pay"')) return undefined;
      mustCrash = false;
      return { status: 409, type: "application/json", body: '{"code":"stale_attempt","message":"revoked"}' };
    });
    serve(t, [task], { url: proxy.url });
    t.after(proxy.close);
    const handle = await cluster.client.submit(task);
    await cluster.skipSleep(handle);
    assert.equal(await handle.result(), "cancelled");
    assert.deepEqual(effects, ["cancel"]);
    assert.ok(!mustCrash);
  });
}

test("a replay repeats a timeout after which the function has awaited the late step", async (t) => {
  const effects: string[] = [];
  const task = durable(async (job) => {
    const deadline = sleep(50);
    const pay = job.step("pay", () => deadline.then(() => sleep(300)));
    if (await isInTime(pay, deadline)) return job.step("ship", () => effects.push("ship"));
    await pay;
    await job.step("refund", () => effects.push("refund"));
    await job.sleep("grace", "500ms");
    await job.sleep("more grace", "500ms");
    return "refunded";
  });
  serve(t, [task]);
  assert.equal(await (await cluster.client.submit(task)).result(), "refunded");
  assert.deepEqual(effects, ["refund"]);
});

for (const hasTimer of [true, false]) {
  test(`a function ${hasTimer ? "with" : "without"} a timer continues after a deployment has renamed a step`, async (t) => {
    const task = durable(async (job) => {
      if (hasTimer) await sleep(1);
      await job.step("first", () => undefined);
      await job.step(job.attempt === 1 ? "old" : "new", () => undefined);
      await job.sleep("nap", "1h");
    });
    serve(t, [task]);
    const handle = await cluster.client.submit(task);
    await cluster.skipSleep(handle);
    await handle.result();
    const verdicts = hasTimer ? ["mw: replay at the recorded speed", "mw: replay with changed code"] : [];
    assert.deepEqual(await stepsOf(handle.id), ["first", "old", ...verdicts, "new"]);
  });
}

test("a replay repeats the timeout of a deadline that several steps share", async (t) => {
  const [cancelled, cancel] = latch();
  const task = durable(async (job) => {
    const work = Promise.all(["a", "b", "c"].map((name) => job.step(name, () => cancelled)));
    if (await isInTime(work, sleep(job.attempt === 1 ? 1 : 500))) return "shipped";
    await job.step("cancel", () => cancel());
    await work;
    await job.sleep("grace", "1h");
    return "cancelled";
  });
  serve(t, [task]);
  const handle = await cluster.client.submit(task);
  await cluster.skipSleep(handle);
  assert.equal(await handle.result(), "cancelled");
});

test("branches that start on timers finish, and branches that react to outcomes record no race", async (t) => {
  const runs: string[] = [];
  const tasks = [true, false].map((isStaggered) => durable(async (job) => {
    const [allStarted, start] = latch();
    await Promise.all([0, 1, 2, 3].map(async (i) => {
      if (isStaggered) await sleep(10 * i);
      const first = job.step(`first ${i}`, () => (runs.push(`${job.taskId} first ${i}`), allStarted));
      if (i === 3) start();
      await first;
      await job.publishState(i);
      await job.step(`second ${i}`, () => runs.push(`${job.taskId} second ${i}`));
    }));
    await job.sleep("nap", "1h");
    return (await stepsOf(job.taskId)).includes(raceName);
  }));
  serve(t, tasks);
  const hasRaces = [];
  for (const task of tasks) {
    const handle = await cluster.client.submit(task);
    await cluster.skipSleep(handle);
    hasRaces.push(await handle.result());
  }
  assert.deepEqual(hasRaces, [true, false]);
  assert.deepEqual([runs.length, new Set(runs).size], [16, 16]);
});

interface Races {
  start(key: object): Promise<unknown>;
  hold(key: object, stored: object | undefined): Promise<boolean>;
  close(): void;
}

/** Runs an attempt in which "cancel" overtakes the given steps, and returns its replay. */
async function replayOfRace(names: string[], refusals: string[]) {
  const module = pathToFileURL(join(packageRoot, "dist/durable/races.js")).href;
  const { Races } = (await import(module)) as { Races: new (journal: object, refuse: (message: string) => void) => Races };
  const entries: object[] = [];
  const journal = {
    listing: { entries },
    has: ({ name }: { name: string }) => name === raceName && entries.length > 0,
    takeWrittenKeys: () => new Set(),
    write: (key: object, fields: object) => Promise.resolve(entries.push({ ...key, ...fields, done: true })),
  };
  const first = new Races(journal, assert.fail);
  for (const name of names) await first.start({ kind: "step", name });
  await nextTurn();
  await first.start({ kind: "step", name: "cancel" });

  const replay: Races = new Races(journal, (message) => (refusals.push(message), replay.close()));
  const holds = names.map((name, i) => {
    const key = { kind: "step", name, n: 1 };
    void replay.start(key);
    return replay.hold(key, { ...key, done: true, took: 1 + i });
  });
  await nextTurn();
  return { replay, holds };
}

test("a replay fails if it does not repeat a race, and starts no new call meanwhile", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const refusals: string[] = [];
  const { replay, holds } = await replayOfRace(["quick", "slow"], refusals);
  t.mock.timers.tick(1000);
  assert.equal(await holds[0], true);
  const ship = replay.hold({ kind: "step", name: "ship" }, undefined);
  t.mock.timers.tick(3_600_000);
  assert.deepEqual([await holds[1], await ship], [false, false]);
  assert.match(refusals.join(), /started the step "cancel" before another call had finished/);
});

test("a replay fails if its own hold may have caused a timeout", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const refusals: string[] = [];
  const { replay } = await replayOfRace(["pay"], refusals);
  t.mock.timers.tick(1000);
  await replay.start({ kind: "step", name: "refund" });
  assert.match(refusals.join(), /the step "refund" may follow a timeout that only the replay has had/);
});

test("a slow child does not block the other branches", async (t) => {
  const child = defineTask("chunk", { hold: true }, (i: number) => i);
  const ids: string[] = [];
  const stored: number[] = [];
  const parent = durable((job) => Promise.all([0, 1, 2, 3].map(async (i) => {
    const chunk = await job.submit(`embed ${i}`, child, i);
    ids[i] = chunk.id;
    const value = await chunk.result();
    await job.step(`store ${i}`, () => stored.push(value));
    return value;
  })));
  serve(t, [parent, child]);
  const handle = await cluster.client.submit(parent);
  for (const i of [3, 1, 0, 2]) {
    await eventually(async () => (await handle.status()).suspended);
    await mw(["release", ids[i] ?? ""]);
    await eventually(() => stored.includes(i));
  }
  assert.deepEqual(await handle.result(), [0, 1, 2, 3]);
  assert.deepEqual(stored, [3, 1, 0, 2]);
});

test("a cancellation reaches a function that awaits several children", async (t) => {
  const child = defineTask("idler", { hold: true }, (i: number) => i);
  const effects: string[] = [];
  const parent = durable(async (job) => {
    const children = await job.submitMany("idlers", child, [1, 2, 3]);
    try {
      await Promise.all(children.map((each) => each.result()));
    } finally {
      await job.step("undo", () => effects.push("undo"));
    }
  });
  serve(t, [parent, child]);
  const handle = await cluster.client.submit(parent);
  await eventually(async () => (await handle.status()).suspended);
  await handle.cancel();
  await assert.rejects(handle.result(), { state: "cancelled" });
  assert.deepEqual(effects, ["undo"]);
});

test("a step that fails beside waiting children runs again after a resume", async (t) => {
  const child = defineTask("bystander", { hold: true }, () => undefined);
  const ids = new Set<string>();
  let runs = 0;
  const parent = durable((job) => Promise.all([
    job.step("flaky", () => (++runs === 1 ? assert.fail("broken") : runs)),
    ...["a", "b", "c"].map(async (name) => {
      const bystander = await job.submit(name, child, undefined);
      ids.add(bystander.id);
      await bystander.result();
    }),
  ]).then(([value]) => value));
  serve(t, [parent, child]);
  const handle = await cluster.client.submit(parent);
  await assert.rejects(handle.result(), /broken/);
  await mw(["release", ...ids]);
  assert.equal(await (await handle.resume()).result(), 2);
});
