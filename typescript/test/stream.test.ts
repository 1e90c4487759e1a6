// Task streams on real masters. stream_protocol.test.ts has the cases that need a scripted peer.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import { CancelledError, Client, defineTask, type DurableJob, type Job, type StreamItem, type TaskHandle, Worker } from "mwqueue";
import { chat } from "./programs/streaming.js";
import { cluster, expireLease, latch, mw, serve } from "./support/dev_cluster.js";
import { Daemon, eventually, instanceIn, quiet, startCluster } from "./support/processes.js";
import { type Fault, mark, startProxy } from "./support/proxy.js";

type VoidTask = ReturnType<typeof plain>;

let count = 0;

function plain(handler: (job: Job) => unknown) {
  return defineTask(`plain-${++count}`, {}, (_: void, job) => handler(job));
}

function durable(handler: (job: DurableJob<void>) => Promise<unknown>, retries = 0) {
  const policy = retries > 0 ? { retries, backoff: "1ms" } : {};
  return defineTask(`function-${++count}`, { durable: true, ...policy }, (_: void, job) => handler(job));
}

async function start(t: TestContext, task: VoidTask, url = cluster.env.MW_URL): Promise<TaskHandle> {
  serve(t, [task], { url });
  return cluster.client.submit(task);
}

/** Like `start`, through a proxy. `faultOf` receives the requests with stream items. */
async function startProxied(t: TestContext, faultOf: (body: string) => Fault, task: VoidTask): Promise<TaskHandle> {
  const proxy = await startProxy(cluster.env.MW_URL, (path, body) => {
    return path.endsWith("/stream-items") ? faultOf(body) : undefined;
  });
  const handle = start(t, task, proxy.url);
  t.after(proxy.close);
  return handle;
}

async function read(items: AsyncIterable<StreamItem>): Promise<StreamItem[]> {
  const all: StreamItem[] = [];
  for await (const item of items) all.push(item);
  return all;
}

async function valuesOf(handle: TaskHandle, after?: string): Promise<unknown[]> {
  return (await read(handle.stream(after))).map(({ gap, restart, value }) => (restart ? "RESTART" : gap ? "GAP" : value));
}

/** Returns "ATTEMPT STEP/TRY VALUE" for each item. */
async function transcriptOf(handle: TaskHandle): Promise<string[]> {
  const items = await read(handle.stream());
  return items.map((item) => `${item.attempt} ${item.step ? `${item.step}/${item.try}` : "-"} ${String(item.value)}`);
}

async function awaitValue(handle: TaskHandle, value: unknown): Promise<void> {
  for await (const item of handle.stream()) if (item.value === value) return;
  assert.fail(`the stream has ended without ${String(value)}`);
}

async function warningsOf({ id }: TaskHandle): Promise<string[]> {
  const { runs } = JSON.parse(await mw(["status", "-o", "json", id])) as { runs: { warnings?: Record<string, string>[] }[] };
  return runs.flatMap(({ warnings = [] }) => warnings).map(({ code, message }) => `${code}: ${message}`);
}

test("a reader gets the items of a running task, and continues after a cursor", async (t) => {
  const [seen, see] = latch();
  let finished!: Job;
  const handle = await start(t, plain(async (job) => {
    const mutable = { text: "a\n\ndata: é" };
    job.emit(mutable);
    mutable.text = "changed";
    await seen;
    for (const value of [null, undefined, 0, "", false]) job.emit(value);
    finished = job;
    throw new Error("the stream ends with a failure too");
  }));
  const items: StreamItem[] = [];
  for await (const item of handle.stream()) see(void items.push(item));
  finished.emit("too late");

  const { cursor, ...first } = items[0] as StreamItem;
  const value = { text: "a\n\ndata: é" };
  assert.deepEqual(first, { attempt: 1, value, step: undefined, try: undefined, element: undefined, gap: false, restart: false });
  assert.deepEqual(await valuesOf(handle, cursor), [null, null, 0, "", false]);
  assert.deepEqual(await read(handle.stream()), items);
  assert.deepEqual(await warningsOf(handle), []);
});

test("a task without items sends no request, and has an empty stream", async (t) => {
  let requests = 0;
  const handle = await startProxied(t, () => void requests++, durable((job) => job.step("a", () => 1)));
  assert.deepEqual(await valuesOf(handle), []);
  assert.equal(requests, 0);
  await assert.rejects(read(cluster.client.task("999999").stream()), { code: "no_task" });
});

test("an invalid value becomes a gap, whose cause the worker logs once", async (t) => {
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  const throwing = Object.defineProperty({}, "a", { enumerable: true, get: () => assert.fail("a broken getter") });
  const cases: [unknown, RegExp][] = [
    [{ at: new Date() }, /value\.at is an instance of Date.*convert it/],
    [NaN, /is NaN/],
    [circular, /circular/],
    [throwing, /a broken getter/],
    ["é".repeat(32 << 10), /exceeds 64 KiB; emit it in smaller parts/],
  ];
  const largest = "<".repeat((64 << 10) - 2);
  await Promise.all(cases.map(async ([value, cause]) => {
    const task = plain((job) => [value, largest, value].forEach((each) => job.emit(each)));
    const logged: string[] = [];
    serve(t, [task], { logger: { ...quiet, warn: (message: string) => void logged.push(message) } });
    const handle = await cluster.client.submit(task);
    assert.deepEqual(await valuesOf(handle), ["GAP", largest, "GAP"]);
    await handle.result();
    assert.equal(logged.length, 1);
    assert.match(logged.join(), cause);
    assert.deepEqual(await warningsOf(handle), []);
  }));
});

test("a flood keeps its latest items after a gap", async (t) => {
  const handle = await start(t, plain((job) => {
    for (let n = 0; n < 5000; n++) job.emit({ n, padding: "x".repeat(1000) });
  }));
  await handle.result();
  const [gap, ...items] = await read(handle.stream<{ n: number }>());
  assert.deepEqual([gap?.gap, gap?.attempt, gap?.value], [true, 0, undefined]);
  assert.ok(items.length > 500, `${items.length} items`);
  assert.deepEqual(items.map(({ value }) => (value as { n: number }).n), items.map((_, i) => 5000 - items.length + i));
});

test("an item with a secret becomes a gap", async (t) => {
  await mw(["secret", "set", "api"], "hunter2hunter2");
  const leak = defineTask("leak", { secrets: { KEY: "api" } }, (_: void, job) => job.emit({ key: job.secrets.KEY }));
  assert.deepEqual(await valuesOf(await start(t, leak)), ["GAP"]);
});

test("an array has one stream, whose items name their elements", async (t) => {
  serve(t, [defineTask("element", {}, (n: number, job) => job.emit(n))]);
  const id = await mw(["each", "--detach", "--handler", "element", ":::", "10", "11", "12"]);
  const items = await read(cluster.client.task(id).stream());
  assert.deepEqual(items.map(({ element, value }) => `${element} ${String(value)}`).sort(), ["1 10", "2 11", "3 12"]);
});

test("a handler that reads a child's stream lends its slot", async (t) => {
  const child = plain((job) => job.emit("from the child"));
  const parent = plain(async (job) => valuesOf(await job.client.submit(child)));
  serve(t, [parent, child], { concurrency: 1 });
  assert.deepEqual(await (await cluster.client.submit(parent)).result(), ["from the child"]);
});

test("a replay after a suspension repeats no item", async (t) => {
  const handle = await start(t, durable(async (job) => {
    job.emit("start");
    await job.step("a", () => job.emit("in a"));
    await job.publishState("waiting");
    job.emit("before");
    await job.sleep("nap", "1h");
    job.emit("between");
    await job.sleep("second nap", "1h");
    job.emit("after");
  }));
  await cluster.skipSleep(handle);
  await awaitValue(handle, "between");
  await cluster.skipSleep(handle);
  assert.deepEqual(await transcriptOf(handle), ["1 - start", "1 a/1 in a", "1 - before", "2 - between", "3 - after"]);
});

test("after kill -9 inside a step, only that step's items are repeated", async (t) => {
  const worker = Daemon.worker("streaming.js", ["--lease=10m"], cluster.env);
  t.after(() => worker.kill());
  const handle = await cluster.client.submit(chat);
  await awaitValue(handle, "Hel");
  await worker.logged(/ready as \S+\s/);
  await worker.kill();
  await expireLease(instanceIn(worker.output));
  serve(t, [chat]);
  const expected = ["1 history/1 loading", "1 - question", "1 answer/1 Hel", "2 answer/1 Hel", "2 answer/1 lo", "2 - done"];
  assert.deepEqual(await transcriptOf(handle), expected);
});

test("each try of a step has its number", async (t) => {
  let tries = 0;
  const handle = await start(t, durable((job) => job.step("answer", () => {
    job.emit("partial");
    if (++tries < 3) throw new Error("broken");
  }, { retries: 2, backoff: "1ms", timeout: "1h" })));
  assert.deepEqual(await transcriptOf(handle), ["1 answer/1 partial", "1 answer/2 partial", "1 answer/3 partial"]);
});

test("a retry sends only the items that the failed attempt has not reached", async (t) => {
  const handle = await start(t, durable(async (job) => {
    await job.step("a", () => 1);
    job.emit("one");
    job.emit<unknown>(NaN);
    await job.publishState("no call of the journal's order");
    if (job.attempt === 1) throw new Error("broken");
    job.emit("two");
  }, 1));
  assert.deepEqual(await valuesOf(handle), ["one", "GAP", "two"]);
});

test("a replay with other items restarts the stream", async (t) => {
  const cases: [string[], string][] = [
    [["ab", "ab"], "a b"],
    [["ab", "abc"], "a b c"],
    [["ab", "xbc"], "a b RESTART x b c"],
    [["ab", "a"], "a b RESTART a"],
    [["ab", ""], "a b RESTART"],
    [["ab", "a", "abc"], "a b c"],
    [["a", "x", "xy"], "a RESTART x y"],
  ];
  await Promise.all(cases.map(async ([attempts, expected]) => {
    const handle = await start(t, durable(async (job) => {
      for (const letter of attempts[job.attempt - 1] ?? "") job.emit(letter);
      await job.step("stored", () => 1);
      if (job.attempt < attempts.length) throw new Error("broken");
    }, 3));
    assert.equal((await valuesOf(handle)).join(" "), expected);
  }));
});

test("a step that runs again without an item leaves a gap", async (t) => {
  await Promise.all([0, 1].map(async (retries) => {
    let tries = 0;
    const handle = await start(t, durable((job) => job.step("answer", () => {
      if (++tries > 1) return;
      job.emit("x");
      throw new Error("broken");
    }, { retries, backoff: "1ms" }), 1));
    assert.deepEqual(await valuesOf(handle), ["x", "GAP"]);
  }));
});

test("concurrent branches repeat no item", async (t) => {
  const handle = await start(t, durable(async (job) => {
    await Promise.all([job.sleep("nap", "1h"), ...["a", "b", "c"].map(async (name) => {
      await job.step(name, () => 1);
      job.emit(name);
      if (name !== "a") return;
      await job.step("a again", () => 1);
      job.emit("a again");
    })]);
    job.emit("end");
  }));
  await cluster.skipSleep(handle);
  assert.deepEqual((await valuesOf(handle)).sort(), ["a", "a again", "b", "c", "end"]);
});

test("each run after continueAsNew emits its own items", async (t) => {
  const task = defineTask("rounds", { durable: true }, async (round: number, job): Promise<void> => {
    job.emit(round);
    if (round < 3) await job.continueAsNew(round + 1);
  });
  serve(t, [task]);
  assert.deepEqual(await valuesOf(await cluster.client.submit(task, 1)), [1, 2, 3]);
});

test("a cancelled task's stream ends with its last items", async (t) => {
  const stopping = await start(t, plain(async (job) => {
    job.emit("ready");
    await once(job.signal, "abort");
    job.emit("stopped");
  }));
  const compensating = await start(t, durable(async (job) => {
    job.emit("ready");
    try {
      await job.receive("approval");
    } catch (error) {
      if (error instanceof CancelledError) job.emit("stopped");
      throw error;
    }
  }));
  await eventually(async () => (await compensating.status()).suspended);
  await Promise.all([stopping, compensating].map(async (handle) => {
    const values = valuesOf(handle);
    await awaitValue(handle, "ready");
    assert.equal(await handle.cancel(), true);
    assert.deepEqual(await values, ["ready", "stopped"]);
  }));
});

test("a request is repeated unchanged after a lost reply, and the step's entry waits for it", async (t) => {
  const faults: Fault[] = ["lose the response", "unavailable", { status: 429, body: "<html>slow down</html>" }];
  const requests: { route: string; body: string }[] = [];
  const proxy = await startProxy(cluster.env.MW_URL, (path, body) => {
    const route = /\/(stream-items|entries)$/.exec(path)?.[1];
    if (route) requests.push({ route, body });
    return route === "stream-items" ? faults.shift() : undefined;
  });
  const handle = await start(t, durable((job) => job.step("a", () => ["x", "y"].forEach((each) => job.emit(each)))), proxy.url);
  t.after(proxy.close);
  assert.deepEqual(await valuesOf(handle), ["x", "y"]);
  assert.deepEqual(requests.map(({ route }) => route), [...Array<string>(5).fill("stream-items"), "entries"]);
  assert.equal(new Set(requests.slice(0, 4).map(({ body }) => body)).size, 1);
});

test("refused items become a gap", async (t) => {
  const task = plain((job) => ["large", "small"].forEach((each) => job.emit(each)));
  const handle = await startProxied(t, (body) => (body.includes("large") ? "too large" : undefined), task);
  assert.deepEqual(await valuesOf(handle), ["GAP", "small"]);
  assert.deepEqual(await warningsOf(handle), []);
});

test("items that the memory budget refuses are not sent again", async (t) => {
  const bodies: string[] = [];
  const full = { status: 429, type: "application/problem+json", body: '{"code":"stream_full","detail":"full"}', headers: mark };
  const handle = await startProxied(t, (body) => (bodies.push(body), full), plain((job) => job.emit(1)));
  await handle.result();
  assert.equal(bodies.length, 1);
});

// The proxy keeps Content-Length, so the replacement has the length of the field.
const askToPause = (body: string) =>
  body.includes('"entries"') ? body : body.replace(/"kind":"(step|child)"/, (field) => '"pause":true'.padEnd(field.length));

test("a function does not pause for memory while a step runs", async (t) => {
  const proxy = await startProxy(cluster.env.MW_URL, () => undefined, askToPause);
  const unserved = plain(() => undefined);
  const task = durable(async (job) => {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => (release = resolve));
    const branch = async (): Promise<void> => {
      for (const name of ["a", "b"]) await job.step(name, () => job.emit(name));
      await job.submit("child", unserved, undefined);
      release();
    };
    await Promise.all([job.step("slow", () => released), branch()]);
    await job.step("c", () => job.emit("c"));
  });
  const handle = await start(t, task, proxy.url);
  t.after(proxy.close);
  assert.deepEqual(await transcriptOf(handle), ["1 a/1 a", "1 b/1 b", "2 c/1 c"]);
});

test("a function pauses for memory before its next new call", async (t) => {
  const proxy = await startProxy(cluster.env.MW_URL, () => undefined, askToPause);
  const task = durable(async (job) => {
    for (const name of ["a", "b", "c"]) await job.step(name, () => job.emit(name));
  });
  const handle = await start(t, task, proxy.url);
  t.after(proxy.close);
  assert.deepEqual(await transcriptOf(handle), ["1 a/1 a", "2 b/1 b", "3 c/1 c"]);
});

test("items that a firewall refuses become a gap, and block no later items", async (t) => {
  const task = plain((job) => ["DROP TABLE", "harmless"].forEach((each) => job.emit(each)));
  const forbidden = { status: 403, type: "text/html", body: "Forbidden" };
  const handle = await startProxied(t, (body) => (body.includes("DROP TABLE") ? forbidden : undefined), task);
  assert.deepEqual(await valuesOf(handle), ["GAP", "harmless"]);
});

test("the master adds the gap that was refused", async (t) => {
  const handle = await startProxied(t, () => "too large", plain((job) => job.emit("lost")));
  assert.deepEqual(await valuesOf(handle), ["GAP"]);
});

test("a refused gap precedes the job's next item", async (t) => {
  let refusals = 0;
  const task = plain(async (job) => {
    job.emit("lost");
    await eventually(() => refusals === 2);
    job.emit("kept");
  });
  const handle = await startProxied(t, () => (refusals < 2 && ++refusals ? "too large" : undefined), task);
  assert.deepEqual(await valuesOf(handle), ["GAP", "kept"]);
});

test("a durable function can forward a child's stream outside its steps", async (t) => {
  const child = plain((job) => ["a", "b"].forEach((each) => job.emit(each)));
  const parent = durable(async (job) => {
    const { id } = await job.submit("child", child, undefined);
    for await (const { value } of cluster.client.task(id).stream()) job.emit(value);
    await job.sleep("pause", "50ms");
    job.emit("end");
  });
  serve(t, [child, parent]);
  assert.deepEqual(await valuesOf(await cluster.client.submit(parent)), ["a", "b", "end"]);
});

test("the sender and the reader continue on another master, and only the owner can read", async (t) => {
  const { masters, user, worker: login, mw: admin, stop } = await startCluster(2);
  let isKilled = false;
  let sent = 0;
  const task = plain(async (job) => {
    await eventually(() => (job.emit(sent++), isKilled));
    job.emit(sent++);
  });
  const worker = new Worker([task], { ...login, lease: "10m", logger: quiet });
  const running = worker.run();
  t.after(() => worker.close().then(() => running).finally(stop));
  const handle = await new Client({ ...user, retryFor: "2m" }).submit(task);
  const values: unknown[] = [];
  for await (const { value } of handle.stream()) {
    if (values.push(value) !== 3) continue;
    await masters[0]?.kill();
    isKilled = true;
  }
  assert.deepEqual(values, Array.from({ length: sent }, (_, n) => n));

  const stranger = new Client({ url: user.url, token: await admin("token", "create", "bob") });
  await assert.rejects(read(stranger.task(handle.id).stream()), { code: "forbidden" });
});
