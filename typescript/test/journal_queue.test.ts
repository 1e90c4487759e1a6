// The journal calls of a worker's jobs share requests.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { defineTask } from "mwqueue";
import { cluster, serve } from "./support/dev_cluster.js";
import { packageRoot } from "./support/processes.js";
import { type Fault, startProxy } from "./support/proxy.js";

interface Exchange {
  calls: object[];
  respond: (results: unknown) => void;
  fail: (error: Error) => void;
}

type QueueClass = new (transport: object, path: string, signal: AbortSignal) => {
  share(route: string, body: string): Promise<unknown>;
};

/** Returns a function that calls a new queue, and the queue's requests, to which the test responds. */
async function startQueue() {
  const url = pathToFileURL(join(packageRoot, "dist/worker/journal_queue.js")).href;
  const { JournalQueue } = (await import(url)) as { JournalQueue: QueueClass };
  const requests: Exchange[] = [];
  const once = ({ body }: { body: string }) => new Promise((resolve, fail) => {
    const { calls } = JSON.parse(body) as Exchange;
    requests.push({ calls, respond: (results) => resolve(JSON.stringify({ results })), fail });
  });
  const queue = new JournalQueue({ once }, "", new AbortController().signal);
  const call = (job: string, route = "entries") => queue.share(route, JSON.stringify({ job }));
  const echo = async (i: number): Promise<Exchange> => {
    requests[i]?.respond(requests[i].calls);
    await nextTurn();
    return requests[i + 1] as Exchange;
  };
  return { call, requests, echo };
}

test("a lone call is sent immediately, and the calls that arrive meanwhile share the next requests", async () => {
  const { call, requests, echo } = await startQueue();
  const lone = call("lone", "journal");
  assert.deepEqual(requests[0]?.calls, [{ load: { job: "lone" } }]);
  const jobs = Array.from({ length: 150 }, (_, i) => String(i));
  const replies = jobs.map((job) => call(job));
  await nextTurn();
  assert.equal(requests.length, 1);
  for (const i of [0, 1, 2]) await echo(i);
  assert.deepEqual(requests.map(({ calls }) => calls.length), [1, 100, 50]);
  assert.deepEqual(await lone, { job: "lone" });
  assert.deepEqual(await Promise.all(replies), jobs.map((job) => ({ job })));
});

test("an empty result affects only its call", async () => {
  const { call, echo } = await startQueue();
  const replies = [call("a"), call("b"), call("c")];
  (await echo(0)).respond([{}, { entry: { done: true } }]);
  assert.deepEqual(await Promise.all(replies), [{ job: "a" }, undefined, { done: true }]);
});

test("an oversized call does not wait", async () => {
  const { call, requests } = await startQueue();
  void call("in flight");
  assert.equal(await call("é".repeat(2048)), undefined);
  assert.equal(requests.length, 1);
});

test("a failed request returns its calls, and the queue continues", async () => {
  const failures: ((request: Exchange) => void)[] = [
    ({ fail }) => fail(new Error("the master does not respond")),
    ({ respond }) => respond([{ entry: {} }]),
    ({ respond }) => respond(null),
  ];
  for (const failure of failures) {
    const { call, echo } = await startQueue();
    const [, ...failed] = [call("a"), call("b"), call("c")];
    const request = await echo(0);
    const later = call("d");
    failure(request);
    assert.deepEqual(await Promise.all(failed), [undefined, undefined]);
    await echo(2);
    assert.deepEqual(await later, { job: "d" });
  }
});

const threeSteps = defineTask("three-steps", { durable: true }, async (n: number, job) => {
  const values = await Promise.all(["a", "b", "c"].map((name) => job.step(name, () => n)));
  return values.reduce((sum, value) => sum + value);
});

/** Runs 20 functions on a real master, and returns the number of requests to each journal route. */
async function runFunctions(t: TestContext, fault?: Fault, rewrite?: (response: string) => string) {
  const routes: string[] = [];
  const faultOf = (path: string): Fault => {
    routes.push(path.split("/").at(-1) ?? "");
    return path.endsWith("/journal-calls") ? fault : undefined;
  };
  const proxy = await startProxy(cluster.env.MW_URL, faultOf, rewrite);
  serve(t, [threeSteps], { url: proxy.url, concurrency: 20 });
  t.after(proxy.close);
  const numbers = Array.from({ length: 20 }, (_, n) => n);
  const handles = await cluster.client.submitMany(threeSteps, numbers);
  assert.deepEqual(await Promise.all(handles.map((handle) => handle.result())), numbers.map((n) => 3 * n));
  const count = (route: string): number => routes.filter((each) => each === route).length;
  return { shared: count("journal-calls"), own: count("journal") + count("entries") };
}

test("concurrent functions share requests", async (t) => {
  const first = defineTask("first", { durable: true }, () => undefined);
  serve(t, [first]);
  await (await cluster.client.submit(first)).result(); // Only the route journal creates a cluster's first journal.
  const { shared, own } = await runFunctions(t);
  assert.ok(shared + own < 20 * 4, `${shared} shared and ${own} other requests`);
});

test("calls fall back to their own routes", async (t) => {
  for (const fault of [{ status: 404, body: "<html>not found</html>" }, "too large", "lose the response"] as const) {
    await t.test(JSON.stringify(fault), async (each) => assert.equal((await runFunctions(each, fault)).own, 20 * 4));
  }
});

test("a job without journal_calls shares no request", async (t) => {
  const withoutField = (response: string): string => response.replaceAll('"journal_calls"', '"unknown_field"');
  assert.deepEqual(await runFunctions(t, undefined, withoutField), { shared: 0, own: 20 * 4 });
});
