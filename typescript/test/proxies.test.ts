// A proxy's own response is never an answer of mw, and a worker that has registered outlasts it.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { test, type TestContext } from "node:test";
import { createServer } from "node:tls";
import { type ApiError, Client, defineTask, Worker } from "mwqueue";
import { issue, loopbackServer } from "./support/certificates.js";
import { cluster, expireLease, latch, serve } from "./support/dev_cluster.js";
import { eventually, instanceIn, quiet } from "./support/processes.js";
import { type Page, policyOf160, startProxy } from "./support/proxy.js";

const pages: Page[] = [
  { status: 200, body: "" },
  { status: 200, body: "<html>\nmaintenance\n</html>\n" },
  { status: 200, body: '{"error":"maintenance"}\n' },
  { status: 302, body: "" },
  { status: 400, body: "<html>bad request</html>" },
  { status: 401, body: '{"code":"unauthenticated"}' },
  { status: 404, body: '{"type":"about:blank","code":404}' },
  { status: 408, body: "null" },
];

/** Returns a logger, and the instances that it has logged. */
function watchRegistrations() {
  const instances: string[] = [];
  return { instances, logger: { ...quiet, info: (line: string) => void instances.push(instanceIn(line)) } };
}

/**
 * Runs durable functions behind a proxy that answers every second request of each route with a page.
 * It answers every batch of journal calls, so that the calls reach their own routes.
 */
async function runBehind(t: TestContext, page: Page, suffix: number): Promise<void> {
  const { instances, logger } = watchRegistrations();
  const counts = new Map<string, number>();
  const proxy = await startProxy(cluster.env.MW_URL, (path) => {
    if (instances.length === 0) return undefined;
    const route = path.split("/").at(-1) ?? "";
    const count = counts.get(route) ?? 0;
    counts.set(route, count + 1);
    return count % 2 === 0 || route === "journal-calls" ? page : undefined;
  });
  const effects: string[] = [];
  const child = defineTask(`child${suffix}`, { durable: true }, async (_: void, job) => {
    const letter = String(await job.receive("letter"));
    effects.push("child");
    return letter.repeat(100_000); // The parent downloads such a result.
  });
  const parent = defineTask(`parent${suffix}`, { durable: true }, async (_: void, job) => {
    await job.step("step", () => effects.push("step"));
    const submitted = await job.submit("submit", child);
    await job.send("send", submitted.id, "letter", "x");
    return (await submitted.result()).length;
  });
  const worker = serve(t, [parent, child], { url: proxy.url, logger });
  t.after(proxy.close);

  assert.equal(await (await cluster.client.submit(parent)).result(), 100_000);
  assert.deepEqual(effects, ["step", "child"]);
  assert.equal(instances.length, 1);
  await expireLease(instances[0] ?? "");
  assert.notEqual(await eventually(() => instances[1]), "undefined");
  await worker.close();
  assert.equal(counts.get(instances[1] ?? ""), 2, "the deregistration is repeated");
  const routes = "remote-workers heartbeat fetch reports journal entries tasks messages wait result".split(" ");
  assert.deepEqual(routes.filter((route) => !counts.has(route)), []);
}

test("a worker repeats every request that its proxy has answered", { concurrency: 3 }, async (t) => {
  await Promise.all(pages.map((page, i) => t.test(JSON.stringify(page), (each) => runBehind(each, page, i))));
});

test("a handler gets the errors that a proxy replaces", async (t) => {
  const missing = "task-0999999999";
  const listed = defineTask("listed", {}, () => undefined);
  const calls: [string, (client: Client) => Promise<unknown>][] = [
    ["404 no_task", (client) => client.task(missing).status()],
    ["404 no_task", (client) => client.task(missing).cancel()],
    ["400 invalid", (client) => client.tasks(listed, { states: ["no such state"] })[Symbol.asyncIterator]().next()],
    ["404 no_task", (client) => client.task(missing).stream().next()],
  ];
  for (const [i, [want, call]] of calls.entries()) {
    await t.test(`call ${i}`, async (each) => {
      const proxy = await startProxy(cluster.env.MW_URL, () => "replace an error");
      const refused = defineTask(`refused${i}`, {}, (_: void, job) =>
        call(job.client).catch((error: ApiError) => `${error.status} ${error.code}`),
      );
      serve(each, [refused], { url: proxy.url });
      each.after(proxy.close);
      assert.equal(await (await cluster.client.submit(refused)).result(), want);
    });
  }
});

test("a call outlasts a maintenance page", async (t) => {
  const maintenance = [...pages.filter(({ status }) => status === 200), { status: 200, body: "{}" }, { status: 204, body: "" }];
  const proxy = await startProxy(cluster.env.MW_URL, (path) => (path.includes("/cancel") ? maintenance.pop() : undefined));
  t.after(proxy.close);
  const client = new Client({ url: proxy.url, token: cluster.env.MW_TOKEN });
  const handle = await client.submit(defineTask("maintained", { hold: true }, () => undefined));
  await handle.cancel();
  assert.deepEqual(maintenance, []);
  assert.equal((await handle.status()).state, "cancelled");
});

test("a master of 1.6.0 is recognized in each response", async (t) => {
  let response: Page = { status: 200, headers: policyOf160, body: "{}" };
  const proxy = await startProxy(cluster.env.MW_URL, () => response);
  t.after(proxy.close);
  const client = new Client({ url: proxy.url, token: "token", retryFor: "1ms" });
  await client.task("1").send("approval", true);
  response = { status: 200, body: "{}" };
  await assert.rejects(client.task("1").send("approval", true), { name: "UnavailableError", message: /status 200 .* Mw-Master/ });
});

test("a replaced error fails no other submit", async (t) => {
  const proxy = await startProxy(cluster.env.MW_URL, () => "hide an error");
  t.after(proxy.close);
  const client = new Client({ url: proxy.url, token: cluster.env.MW_TOKEN });
  const keyed = defineTask("keyed", {}, (n: number) => n);
  const submit = async (n: number): Promise<string> => (await client.submit(keyed, n, { key: `keyed-${n}` })).id;
  const first = await submit(3);
  const ids = await Promise.all([0, 1, 2, 3, 4, 5].map(submit));
  assert.equal(ids[3], first);
  assert.equal(new Set(ids).size, 6);
});

test("calls that a proxy refuses only together succeed", { concurrency: true }, async (t) => {
  const refusals = [{ status: 401, body: "" }, { status: 413, body: "" }, { status: 200, body: "{}\n" }];
  await Promise.all(refusals.map((page, i) => t.test(JSON.stringify(page), async (each) => {
    const isShared = (body: string): boolean => ['"handler"', '"stamp"', '"outcome"'].some((part) => body.split(part).length > 3);
    const proxy = await startProxy(cluster.env.MW_URL, (_, body) => (isShared(body) ? page : undefined));
    const echo = defineTask(`together${i}`, {}, (n: number) => n);
    const numbers = [0, 1, 2, 3, 4, 5, 6, 7];
    const handles = await new Client({ url: proxy.url, token: cluster.env.MW_TOKEN }).submitMany(echo, numbers);
    const results = Promise.all(handles.map((handle) => handle.result()));
    serve(each, [echo], { url: proxy.url, concurrency: numbers.length });
    each.after(proxy.close);
    assert.deepEqual(await results, numbers);
  })));
});

test("a refused report blocks no other report", async (t) => {
  let refusal: Page | undefined = { status: 403, body: "" };
  const proxy = await startProxy(cluster.env.MW_URL, (_, body) => (body.includes("forbidden") ? refusal : undefined));
  const echo = defineTask("firewalled", {}, (text: string) => text);
  const [refused, ...others] = await cluster.client.submitMany(echo, ["forbidden", "a", "b"]);
  serve(t, [echo], { url: proxy.url, concurrency: 3 });
  t.after(proxy.close);
  assert.deepEqual(await Promise.all(others.map((handle) => handle.result())), ["a", "b"]);
  refusal = undefined;
  assert.equal(await refused?.result(), "forbidden");
});

test("an outage of the proxy fails the submits of a batch together", async (t) => {
  let loneRequests = 0;
  const proxy = await startProxy(cluster.env.MW_URL, (path, body) => {
    if (path !== "/v1/tasks") return undefined;
    const tasks = JSON.parse(body) as { run: number }[];
    if (tasks.length > 1) return { status: 404, body: "" };
    if (tasks[0]?.run !== 0) loneRequests++;
    return "unavailable";
  });
  t.after(proxy.close);
  const client = new Client({ url: proxy.url, token: "token", retryFor: "1ms" });
  const unused = defineTask("unreachable", {}, (n: number) => n);
  await Promise.all([0, 1, 2, 3].map((n) => assert.rejects(client.submit(unused, n), { name: "UnavailableError" })));
  assert.equal(loneRequests, 0, "only the first task waits for the end of the outage");
});

test("a worker sends less if a fetch or a heartbeat is too large for its proxy", async (t) => {
  const events = new Set<string>();
  const proxy = await startProxy(cluster.env.MW_URL, (path, body) => {
    const route = path.split("/").at(-1) ?? "";
    if (route === "reports" || !body.includes("bulky")) {
      if (events.has(`${route} refused`)) events.add(`${route} passed`);
      return undefined;
    }
    events.add(`${route} refused`);
    return "too large";
  });
  const short = defineTask("short", {}, () => "bulky");
  const reporting = defineTask("reporting", {}, async (_: void, job) => {
    job.progress(0.5, "bulky");
    await eventually(() => events.has("heartbeat passed"));
    return job.attempt;
  });
  serve(t, [short, reporting], { url: proxy.url });
  t.after(proxy.close);
  assert.equal(await (await cluster.client.submit(short)).result(), "bulky");
  assert.equal(await (await cluster.client.submit(reporting)).result(), 1);
  assert.ok(events.has("fetch passed"));
});

test("a worker outlasts the default certificate of an ingress", async (t) => {
  const [own, fallback] = [await issue("own", loopbackServer), await issue("fallback", loopbackServer)];
  const master = new URL(cluster.env.MW_URL);
  const sockets: Socket[] = [];
  const ingress = createServer(own, (socket) => {
    pipeline(socket, connect(Number(master.port), master.hostname), socket, () => undefined);
  });
  ingress.on("connection", (socket: Socket) => sockets.push(socket));
  const disconnect = (): void => sockets.forEach((socket) => socket.destroy());
  await once(ingress.listen(0, "127.0.0.1"), "listening");
  const url = `https://127.0.0.1:${(ingress.address() as AddressInfo).port}`;
  const [warning, warn] = latch<string>();
  const echo = defineTask("echo", {}, (n: number) => n);
  serve(t, [echo], { url, caFile: own.file, logger: { ...quiet, warn } });
  t.after(() => {
    ingress.close();
    disconnect();
  });
  assert.equal(await (await cluster.client.submit(echo, 1)).result(), 1);

  ingress.setSecureContext(fallback);
  disconnect();
  assert.match(await warning, /cannot reach mw .*certificate.*; retrying/);
  ingress.setSecureContext(own);
  assert.equal(await (await cluster.client.submit(echo, 2)).result(), 2);
});

test("a wrong URL fails in a client, and in a worker that has not registered", async (t) => {
  const proxy = await startProxy(cluster.env.MW_URL, () => ({ status: 404, body: "" }));
  t.after(proxy.close);
  const login = { url: proxy.url, token: "token" };
  const task = defineTask("unused", {}, () => undefined);
  await assert.rejects(new Client(login).submit(task), { name: "ApiError", status: 404 });
  await assert.rejects(new Worker([task], { ...login, logger: quiet }).run(), { name: "ApiError", status: 404 });
});
