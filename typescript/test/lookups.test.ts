// Finding tasks by their key or their definition, and setting limits.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Client, declareTask, defineTask, type ListOptions, type StepError, type TaskHandle } from "mwqueue";
import { cluster, mw, serve } from "./support/dev_cluster.js";
import { eventually } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

async function idsOf<Result>(tasks: AsyncIterable<TaskHandle<Result>>): Promise<string[]> {
  const ids: string[] = [];
  for await (const { id } of tasks) ids.push(id);
  return ids;
}

test("every call of a handle looks its key up", async (t) => {
  let isBroken = true;
  const order = defineTask("order", { durable: true }, async (_: void, job) => {
    await job.publishState("open");
    await job.sleep("nap", "1h");
    const message = await job.receive<string>("approval");
    job.log(message);
    assert.ok(!isBroken, "broken");
    return message;
  });
  const key = "orders/17=a&b+c,é#%";
  const task = cluster.client.task<string>(`key=${key}`);
  await assert.rejects(task.result(), { code: "no_task" });
  assert.throws(() => cluster.client.task("key="), /is empty/);

  serve(t, [order]);
  const { id } = await cluster.client.submit(order, undefined, { key, hold: true });
  assert.deepEqual([task.id, (await task.status()).id], [`key=${key}`, id]);
  assert.equal(await task.progress(), undefined);
  await task.release();
  await cluster.skipSleep(task);
  assert.equal(await task.publishedState(), "open");
  await task.send("approval", "alice");
  await assert.rejects(task.result(), { taskId: id, state: "failed" });

  isBroken = false;
  const resumed = await task.resume();
  assert.equal(await task.result(), "alice");
  assert.equal((await task.status()).id, resumed.id);
  assert.equal(await task.logs(), "alice\n");
  assert.equal(await task.cancel(), false);

  await cluster.client.submit(order, undefined, { key: "next", hold: true, after: [task] });
  assert.equal(await cluster.client.task("key=next").cancel(), true);
});

test("a replay does not look the key of a send up again", async (t) => {
  const inbox = defineTask("inbox", { durable: true }, (_: void, job) => job.receive<string>("mail"));
  const sender = defineTask("sender", { durable: true }, async (_: void, job) => {
    await job.send("found", "key=inbox", "mail", "hello");
    const outcome = await job.send("missing", "key=later", "mail").catch((error: StepError) => error.cause.name);
    await job.receive("go");
    return outcome;
  });
  const paths: string[] = [];
  const proxy = await startProxy(cluster.env.MW_URL, (path) => void paths.push(path));
  serve(t, [inbox, sender], { url: proxy.url });
  t.after(proxy.close);
  const receiver = await cluster.client.submit(inbox, undefined, { key: "inbox" });
  const task = await cluster.client.submit(sender);
  assert.equal(await receiver.result(), "hello");
  await eventually(async () => (await task.status()).suspended);
  await cluster.client.submit(inbox, undefined, { key: "later" });
  await task.send("go");
  assert.equal(await task.result(), "ApiError");
  assert.deepEqual(paths.filter((path) => path.includes("/keys")), ["/v1/keys?key=inbox", "/v1/keys?key=later"]);
});

test("a select refuses a key in place of a child", async (t) => {
  const racer = defineTask("racer", { durable: true }, (_: void, job) => job.select("race", { a: { child: { id: "key=a" } } }));
  serve(t, [racer]);
  await assert.rejects((await cluster.client.submit(racer)).result(), /pass a child from job.submit/);
});

test("a client lists its owner's tasks of a definition", async (t) => {
  const alice = new Client({ url: cluster.env.MW_URL, token: await mw(["token", "create", "alice"]) });
  const declared = declareTask<number, string[]>("listed");
  const listed = declared.implement((_, job) => idsOf(job.client.tasks(declared, { states: ["running", "held"] })));
  const namesake = declareTask("namesake", { name: "listed", hold: true });
  serve(t, [listed]);
  const foreign = await cluster.client.submit(listed, 1, { hold: true });
  const renamed = await alice.submit(namesake);
  const held = await alice.submit(listed, 2, { name: "second", hold: true });
  const done = await alice.submit(listed, 3);

  assert.deepEqual(await done.result(), [done.id, held.id]);
  assert.deepEqual(await idsOf<string[]>(alice.tasks(listed, { states: ["done"] })), [done.id]);
  assert.deepEqual(await idsOf(alice.tasks(namesake)), [renamed.id]);
  assert.deepEqual(await idsOf(cluster.client.tasks(listed)), [done.id, held.id, foreign.id]);
  await assert.rejects(idsOf(alice.tasks(listed, { states: ["completed"] })), /unknown state "completed"/);

  const stop = new AbortController();
  await assert.rejects(async () => {
    for await (const { id } of alice.tasks(listed, { signal: stop.signal })) stop.abort(new Error(id));
  }, { message: done.id });
});

test("a listing filters by label and time", async (t) => {
  const { client } = cluster;
  const task = defineTask("filtered", {}, (n: number) => n);
  serve(t, [task]);
  const first = await client.submit(task, 1, { labels: { tenant: "a,b=c" }, hold: true });
  const second = await client.submit(task, 2, { labels: { tenant: "other" } });
  await second.result();
  await first.release();
  await first.result();
  const { ended, labels } = await first.status();

  assert.deepEqual(labels, { tenant: "a,b=c" });
  assert.deepEqual(await idsOf(client.tasks(task, { labels })), [first.id]);
  assert.deepEqual(await idsOf(client.tasks(task, { since: ended })), [first.id]);
  assert.deepEqual(await idsOf(client.tasks(task, { since: "1h", until: ended })), [second.id]);
  assert.deepEqual(await idsOf(client.tasks(task, { until: "1h" })), []);
  await assert.rejects(idsOf(client.tasks(task, { since: "1h", until: "2h" })), /is not before until/);
  const invalidTimes = [{ since: "" }, { since: null }, { since: 5 }, { until: new Date(NaN) }];
  const invalid = [...invalidTimes, { labels: new Map() }, { labels: { tenant: undefined } }];
  for (const options of invalid) await assert.rejects(idsOf(client.tasks(task, options as ListOptions)), TypeError);
});

test("a listing reads pages on demand, and a loop can cancel its tasks", async (t) => {
  const task = declareTask<number>("paged", { hold: true });
  const ids = (await cluster.client.submitMany(task, Array<number>(60).fill(1))).map(({ id }) => id).reverse();
  const headers = { authorization: `Bearer ${cluster.env.MW_TOKEN}` };
  let pages = 0;
  const proxy = createServer(({ url = "" }, outgoing) => {
    if (url.includes("/tasks?")) pages++;
    void fetch(cluster.env.MW_URL + url, { headers }).then(async (response) => {
      for (const name of ["content-type", "mw-master"]) outgoing.setHeader(name, response.headers.get(name) ?? "");
      outgoing.end(await response.text());
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  const client = new Client({ url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, token: cluster.env.MW_TOKEN });
  const cancelled: string[] = [];
  for await (const { id } of client.tasks(task, { states: ["held"] })) {
    assert.equal(pages, cancelled.length < 50 ? 1 : 2);
    await Promise.all([cluster.client.task(id).cancel(), cluster.client.submit(task, 2)]);
    cancelled.push(id);
  }
  assert.deepEqual(cancelled, ids);
});

test("setLimit has the effect of mw limit set", async () => {
  for (const limit of [0, 3, "10/s", "5/30s"]) {
    await cluster.client.setLimit("api", limit);
    const listed = await mw(["limit", "ls"]);
    await mw(["limit", "set", "api", String(limit)]);
    assert.equal(listed, await mw(["limit", "ls"]));
  }
  for (const limit of [-1, 1.5, "3/week", "3/0s", "3/31d"]) {
    await assert.rejects(cluster.client.setLimit("api", limit), /limit "/);
  }
});

test("a key follows a resumed array", async () => {
  const body = JSON.stringify({ handler: "unserved", array: "1-2", key: "array" });
  const headers = { authorization: `Bearer ${cluster.env.MW_TOKEN}` };
  await fetch(`${cluster.env.MW_URL}/v1/tasks`, { method: "POST", body, headers });
  const array = cluster.client.task("key=array");
  await array.cancel();
  const resumed = await array.resume();
  assert.equal((await array.status()).id, resumed.id);
});
