import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { Client, declareTask, defineTask, PermanentError, UnavailableError } from "mwqueue";
import { z } from "zod";
import { cluster, mw, serve } from "./support/dev_cluster.js";
import { eventually, packageRoot, reservedAddress, run, scratch } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

const echo = defineTask("echo", {}, (value: unknown) => value);
const unserved = declareTask<number>("unserved");

test("values arrive unchanged", async (t) => {
  serve(t, [echo]);
  const large = "é".repeat(1 << 19);
  for (const value of [undefined, null, "", "a {} $b", "42", 0, false, [], { base64: "eA==" }, "\ud800<\0😀", 2 ** 60, large]) {
    const task = await cluster.client.submit(echo, value);
    assert.deepEqual(await task.result(), value);
    assert.deepEqual(await cluster.client.task(task.id).result(), value);
  }
});

test("a subclass of Client can have a field named transport", async (t) => {
  serve(t, [echo]);
  class Mailer extends Client {}
  const mailer = Object.assign(new Mailer({ url: cluster.env.MW_URL, token: cluster.env.MW_TOKEN }), { transport: "smtp" });
  assert.equal(await (await mailer.submit(echo, mailer.transport)).result(), "smtp");
});

test("a declaration submits a task that another module implements, with a schema on both sides", async (t) => {
  const year = declareTask<{ date: string }, number, { date: Date }>("year", {
    retries: 5,
    schema: z.object({ date: z.string().transform((text) => new Date(text)) }),
  });
  serve(t, [year.implement(({ date }) => date.getUTCFullYear())]);
  assert.equal(await (await cluster.client.submit(year, { date: "2020-02-02" })).result(), 2020);

  const invalid = await cluster.client.submit(declareTask<number>("year", { retries: 5 }), 7);
  await assert.rejects(invalid.result(), /invalid arguments for year/);
  assert.equal((await invalid.status()).attempts, 1);

  const plan = declareTask("plan", { schema: z.number().transform((dollars) => dollars * 100) });
  serve(t, [plan.implement(() => undefined, { durable: true })]);
  await assert.rejects((await cluster.client.submit(plan, 5)).result(), /durable function plan changes args/);
});

test("other languages call a task, and a task calls them", async (t) => {
  serve(t, [echo]);
  assert.equal(await mw(["submit", "--handler=echo", '{"a":[1]}']), '{"a":[1]}');
  await assert.rejects(mw(["submit", "--handler=echo", '{"id":9007199254740993}']), /send it as a string/);
  const python = "import mwqueue; print(mwqueue.Client().call('echo', {'a': None}).result())";
  const env = { ...cluster.env, PYTHONPATH: join(packageRoot, "../python/src") };
  assert.equal(await run("python3", ["-c", python], env), "{'a': None}");
  const id = await mw(["submit", "--detach", 'echo \'{"n":1}\' > $MW_RESULT']);
  assert.deepEqual(await cluster.client.task(id).result(), { n: 1 });
});

test("many tasks keep their order, and many waits share a signal", async (t) => {
  serve(t, [echo], { concurrency: 8 });
  t.mock.method(process, "emitWarning", () => assert.fail("a warning"));
  const numbers = Array.from({ length: 1200 }, (_, i) => i);
  const { signal } = new AbortController();
  const tasks = await cluster.client.submitMany(echo, numbers, { key: "many", hold: false, signal });
  assert.deepEqual(await Promise.all(tasks.map((task) => task.result({ signal }))), numbers);
  assert.deepEqual(tasks.map(({ id }) => id), tasks.map(({ id }) => id).sort());
  const again = await cluster.client.submitMany(echo, [0, 1], { key: "many" });
  assert.deepEqual(again.map(({ id }) => id), [tasks[0]?.id, tasks[1]?.id]);
});

test("waits that start one by one are merged", async (t) => {
  const results: Promise<unknown>[] = [];
  for (let i = 0; i < 50; i++) results.push((await cluster.client.submit(echo, i)).result());
  serve(t, [echo]);
  assert.deepEqual(await Promise.all(results), results.map((_, i) => i));
});

test("an invalid task fails alone in its batch", async () => {
  const submits = [0, 500, 0].map((priority) => cluster.client.submit(unserved, 1, { priority }));
  assert.deepEqual((await Promise.allSettled(submits)).map(({ status }) => status), ["fulfilled", "rejected", "fulfilled"]);
});

test("a lost response creates no duplicate, and a dead master is skipped", async (t) => {
  let submits = 0;
  const proxy = await startProxy(cluster.env.MW_URL, (path) => {
    return path === "/v1/tasks" && ++submits % 2 === 1 ? "lose the response" : undefined;
  });
  t.after(proxy.close);
  const url = `http://${await reservedAddress()}, ${proxy.url}/`;
  const client = new Client({ url, token: cluster.env.MW_TOKEN, retryFor: "2m" });
  await client.submit(unserved, 1, { name: "once" });
  await client.submit(unserved, 2, { name: "once", unique: "u", debounce: "1h" });
  await client.submit(unserved, 3, { name: "once", key: "kept", keyFor: "1h" });
  assert.equal(submits, 6);
  assert.equal((JSON.parse(await mw(["ps", "--name=once", "-o", "json"])) as unknown[]).length, 3);
});

test("options take effect", async (t) => {
  serve(t, [echo]);
  const first = await cluster.client.submit(echo, 1, { hold: true, key: "k", labels: { a: "b" } });
  const second = await cluster.client.submit(echo, 2, { after: [first], at: new Date(), retries: 1, backoff: "5s" });
  await assert.rejects(cluster.client.submit(echo, 3, { key: "k" }), { name: "ApiError", code: "key_used" });
  assert.equal((await first.status()).state, "held");
  assert.equal(await first.logs(), "");
  assert.equal(await first.progress(), undefined);
  assert.equal((await second.status()).finished, false);
  await first.release();
  assert.equal(await second.result(), 2);
});

test("a signal ends a wait, and cancel ends the task", async () => {
  const task = await cluster.client.submit(unserved, 1);
  await assert.rejects(task.result({ signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  await assert.rejects(cluster.client.submit(unserved, 1, { signal: AbortSignal.abort("no") }), (reason) => reason === "no");
  assert.equal(await task.cancel(), true);
  assert.equal(await task.cancel(), true);
  await assert.rejects(task.result(), { name: "TaskError", state: "cancelled", taskId: task.id });
  await assert.rejects(cluster.client.task("4294967295").result(), { code: "no_task" });
});

test("a failed task is resumed", async (t) => {
  let isBroken = true;
  const fragile = defineTask("fragile", {}, () => (isBroken ? Promise.reject(new PermanentError("broken")) : "fixed"));
  serve(t, [fragile]);
  const task = await cluster.client.submit(fragile);
  await assert.rejects(task.result(), /PermanentError: broken/);
  isBroken = false;
  const resumed = await task.resume();
  assert.equal(await resumed.result(), "fixed");
  assert.equal(await resumed.cancel(), false);
});

test("a schedule runs its task", async (t) => {
  const { schedules } = cluster.client;
  const tick = defineTask("tick", {}, (n: number, job) => [n, job.scheduledAt instanceof Date]);
  serve(t, [tick]);
  const distantMonth = ((new Date().getUTCMonth() + 6) % 12) + 1;
  await schedules.put("tick", tick, 1, { cron: `0 0 1 ${distantMonth} *`, missed: "all", overlap: "queue" });
  await schedules.put("tick", tick, 2, { cron: "@every 1s", zone: "Europe/Berlin", retries: 1 });
  const id = await eventually(async () => (await schedules.list())[0]?.lastTaskId);
  assert.deepEqual(await cluster.client.task(id).result(), [2, true]);
  await schedules.pause("tick");
  assert.deepEqual((await schedules.list()).map(({ zone, paused }) => [zone, paused]), [["Europe/Berlin", true]]);
  await schedules.resume("tick");
  await schedules.delete("tick");
  await schedules.delete("tick");
  assert.deepEqual(await schedules.list(), []);
});

test("a client finds a login on first use, and sends its token to no other address", async (t) => {
  const client = new Client();
  await assert.rejects(client.schedules.list(), /no queue found/);
  mkdirSync(join(scratch, "mw"));
  t.after(() => rmSync(join(scratch, "mw"), { recursive: true }));
  const login = JSON.stringify({ url: cluster.env.MW_URL, token: cluster.env.MW_TOKEN });
  writeFileSync(join(scratch, "mw/login.json"), `\uFEFF${login}\r\n`);
  await client.submit(unserved, 1);
  await assert.rejects(new Client({ url: `http://${await reservedAddress()}` }).schedules.list(), /there is no token/);
  await assert.rejects(new Client({ token: "wrong" }).schedules.list(), { code: "unauthenticated" });
  await assert.rejects(new Client({ url: "localhost:7181", token: "t" }).schedules.list(), /invalid URL/);
});

test("a local login reaches only its master", async (t) => {
  const state = join(scratch, "pinned");
  const flags = ["--workers=1", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0"];
  const dev = spawn(String(process.env.MW_BINARY), ["dev", ...flags], { env: { MW_DATA: state }, stdio: "ignore" });
  t.after(() => dev.kill());
  await eventually(() => existsSync(join(state, "dev-login.json")));
  const login = readFileSync(join(state, "dev-login.json"), "utf8");
  mkdirSync(join(scratch, "mw"));
  t.after(() => rmSync(join(scratch, "mw"), { recursive: true }));
  writeFileSync(join(scratch, "mw/login.json"), login);
  await new Client().submit(unserved, 1);
  dev.kill();
  await once(dev, "exit");

  let requests = 0;
  const otherProgram = createServer((_, response) => response.end(String(++requests)));
  t.after(() => otherProgram.close());
  await once(otherProgram.listen(Number(new URL((JSON.parse(login) as { url: string }).url).port), "127.0.0.1"), "listening");
  await assert.rejects(new Client({ retryFor: "100ms" }).submit(unserved, 1), UnavailableError);
  assert.equal(requests, 0);
});

test("an outage ends a call", async () => {
  const client = new Client({ url: `http://${await reservedAddress()}`, token: "t", retryFor: "100ms" });
  await assert.rejects(client.submit(unserved, 1), UnavailableError);
  await assert.rejects(client.task("1").result(), /cannot reach mw at .*ECONNREFUSED/);
});

test("retryFor also applies before the first response", async (t) => {
  const client = new Client({ url: `http://${await reservedAddress()}`, token: "t", retryFor: "1h" });
  const abandon = new AbortController();
  let seconds = 0;
  t.mock.method(process, "hrtime", () => {
    seconds += 10;
    if (seconds > 50) abandon.abort();
    return [seconds, 0];
  });
  await assert.rejects(client.schedules.list({ signal: abandon.signal }), { name: "AbortError" });
});

/** Returns a server whose responses the test writes, and its client. */
async function startFakeMaster(t: TestContext) {
  const server = new EventEmitter<{ request: [IncomingMessage, ServerResponse] }>();
  const listener = createServer((request, response) => {
    response.setHeader("mw-master", "true");
    if (request.url === "/v1/sign-in") response.end("{}"); // the version check
    else server.emit("request", request, response);
  });
  t.after(() => listener.close().closeAllConnections());
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(listener.address() as AddressInfo).port}`;
  return { server, url, client: new Client({ url, token: "t" }) };
}

test("a submit outlasts an outage that began before it", async (t) => {
  const { server, client } = await startFakeMaster(t);
  let seconds = 0;
  t.mock.method(process, "hrtime", () => [(seconds += 60), 0]); // The first failure uses up retryFor.
  const early = [{}, { unique: "alone" }].map((options) => client.submit(unserved, 1, options));
  const [, response] = (await once(server, "request")) as [unknown, ServerResponse];
  const late = client.submit(unserved, 2);
  server.on("request", (_, next) => next.end('{"tasks":[{"id":"task-0000000007"}]}'));
  response.writeHead(503).end();
  await Promise.all(early.map((submit) => assert.rejects(submit, UnavailableError)));
  assert.equal((await late).id, "task-0000000007");
});

test("submits stay in the order of their calls during a failover", async (t) => {
  const { server, url } = await startFakeMaster(t);
  const client = new Client({ url, token: "t", retryFor: "1m" });
  const stored: number[] = [];
  const recovery = Date.now() + 1500;
  const sent = once(server, "request");
  const names = new Set<string>();
  server.on("request", (request, response) => void json(request).then((body) => {
    const tasks = body as { name: string }[];
    for (const { name } of tasks) names.add(name);
    if (Date.now() < recovery && names.size === 1) {
      response.writeHead(503).end();
      return;
    }
    stored.push(...tasks.map(({ name }) => Number(name)));
    response.end(JSON.stringify({ tasks: tasks.map(() => ({ id: "task-0000000007" })) }));
  }));
  const first = client.submit(unserved, 0, { name: "1" });
  await sent;
  await Promise.all([first, client.submit(unserved, 0, { name: "2" })]);
  assert.deepEqual(stored, [1, 2]);
});

test("a submit merges its maps with the definition's, and replaces its start time", async (t) => {
  const { server, client } = await startFakeMaster(t);
  const sent: unknown[] = [];
  server.on("request", (request, response) => void json(request).then((tasks) => {
    sent.push(...(tasks as unknown[]));
    response.end('{"tasks":[{"id":"task-0000000007"}]}');
  }));
  const [base, own, both] = [{ a: "1", b: "1" }, { b: "2", c: "2" }, { a: "1", b: "2", c: "2" }];
  const maps = (map: Record<string, string>) => ({ env: map, labels: map, secrets: map, on: map });
  const task = declareTask("t", { ...maps(base), need: { stripe: 1 }, delay: "1h", key: "k" });
  await client.submit(task, undefined, { ...maps(own), need: { tenant: 1 }, at: new Date(0) });
  await client.submit(task);
  const fields = (map: object) => ({ handler: "t", key: "k", env: map, label: map, secret: map, on: map });
  assert.deepEqual(sent, [
    { ...fields(both), need: { stripe: 1, tenant: 1 }, at: "1970-01-01T00:00:00.000Z" },
    { ...fields(base), need: { stripe: 1 }, in: "3600.000000s" },
  ]);
  await assert.rejects(client.submit(task, undefined, { at: new Date(), delay: "1s" }), /at and delay both/);
});

test("a submit with keyFor needs no receipt, which a master's crash would leave unresolved", async (t) => {
  const { server, client } = await startFakeMaster(t);
  server.on("request", ({ headers }, response) => {
    if (headers["idempotency-key"]) response.writeHead(409).end('{"code":"unresolved"}');
    else response.end('{"tasks":[{"id":"task-0000000007"}]}');
  });
  assert.equal((await client.submit(unserved, 1, { key: "k", keyFor: "1h" })).id, "task-0000000007");
});

test("an integer in a published state is not rounded", async (t) => {
  const { server, client } = await startFakeMaster(t);
  server.on("request", (_, response) => response.end('{"value":{"id":9007199254740993}}'));
  await assert.rejects(client.task("1").publishedState(), /send it as a string/);
});

test("a stream closes when only abandoned waits remain in it", async (t) => {
  const { server, client } = await startFakeMaster(t);
  const abandon = new AbortController();
  const abandoned = assert.rejects(client.task("1").result({ signal: abandon.signal }));
  const result = client.task("2").result();
  const [, response] = (await once(server, "request")) as [unknown, ServerResponse];
  abandon.abort();
  response.write('{"item":{"index":1,"outcome":{"state":"done"}}}\n');
  await Promise.all([abandoned, result, once(response, "close", { signal: AbortSignal.timeout(10_000) })]);
});

test("a script exits by itself after an abandoned wait", async () => {
  const script = `import { Client, declareTask } from "mwqueue";
    const task = await new Client().submit(declareTask("unserved"));
    await task.result({ signal: AbortSignal.timeout(50) }).catch((error) => console.log(error.name));`;
  assert.equal(await run(process.execPath, ["--input-type=module"], cluster.env, script), "TimeoutError");
});
