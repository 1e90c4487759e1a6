// Both ends of a task's stream, with scripted masters.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { Client, UnavailableError } from "mwqueue";
import { eventually, packageRoot } from "./support/processes.js";

const item = (n: number, value = '"x"'): string => `id: ${n}\ndata: {"cursor":"${n}","attempt":1,"value":${value}}\n\n`;
const end = "event: end\ndata: {}\n\n";
const failure = (status: number, code: string): string => `event: problem\ndata: ${JSON.stringify({ status, code })}\n\n`;

/** Returns a task on a master that answers each request with the next function, or else with the last. */
async function scripted(t: TestContext, retryFor: string, ...script: ((response: ServerResponse) => unknown)[]) {
  const requests: { after: string | null; isClosed: boolean }[] = [];
  const server = createServer(({ url = "" }, response) => {
    response.setHeader("mw-master", "true");
    if (url === "/v1/sign-in") return void response.end("{}"); // the version check
    const request = { after: new URL(url, "http://master").searchParams.get("after"), isClosed: false };
    response.on("close", () => (request.isClosed = true));
    response.writeHead(200, { "content-type": "text/event-stream" }).write("retry: 1000\n\n");
    script[Math.min(requests.push(request), script.length) - 1]?.(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { handle: new Client({ url, token: "token", retryFor }).task("1"), requests };
}

async function cursorsOf(items: AsyncIterable<{ cursor: string }>, seen: string[] = []): Promise<string[]> {
  for await (const { cursor } of items) seen.push(cursor);
  return seen;
}

test("a reader continues at its last cursor, and every working connection ends an outage", async (t) => {
  const { handle, requests } = await scripted(t, "0s",
    (response) => response.end(item(1) + item(2).slice(0, 30)),
    (response) => response.end(item(2) + failure(503, "unavailable")),
    (response) => response.end(":\n\n"),
    (response) => response.end(item(3) + end),
  );
  assert.deepEqual(await cursorsOf(handle.stream("0")), ["1", "2", "3"]);
  assert.deepEqual(requests.map(({ after }) => after), ["0", "1", "2", "2"]);
});

test("a reader gets the items before an error, and gives up after retryFor", async (t) => {
  const seen: string[] = [];
  const refused = await scripted(t, "1m", (response) => response.end(item(1) + failure(401, "unauthenticated")));
  await assert.rejects(cursorsOf(refused.handle.stream(), seen), { code: "unauthenticated" });
  assert.deepEqual(seen, ["1"]);

  const broken = await scripted(t, "50ms", (response) => response.end("event: unknown\ndata: {}\n\n"));
  await assert.rejects(cursorsOf(broken.handle.stream()), UnavailableError);

  const rounding = await scripted(t, "1m", (response) => response.end(item(1, "9007199254740993") + end));
  await assert.rejects(cursorsOf(rounding.handle.stream()), /send it as a string/);
  await assert.rejects(cursorsOf(rounding.handle.stream({ signal: AbortSignal.abort() } as never)), /must be an item's cursor/);
});

test("leaving the loop or aborting closes the connection", async (t) => {
  const { handle, requests } = await scripted(t, "1m", (response) => response.write(item(1) + item(2)));
  for await (const { cursor } of handle.stream()) if (cursor === "1") break;

  for (const delivered of [1, 2]) { // The abort finds the reader with an unread item, or waiting.
    const controller = new AbortController();
    const items = handle.stream(undefined, { signal: controller.signal });
    for (let i = 0; i < delivered; i++) await items.next();
    const waiting = delivered === 2 ? items.next() : undefined;
    await nextTurn();
    controller.abort(new Error("enough"));
    await assert.rejects(waiting ?? items.next(), /enough/);
  }
  await eventually(() => requests.every(({ isClosed }) => isClosed));
  assert.equal(requests.length, 3);
});

test("a slow consumer's connection is closed, and opened again when it has caught up", async (t) => {
  const numbers = Array.from({ length: 200 }, (_, i) => i + 1);
  const { handle, requests } = await scripted(t, "1m", (response) => {
    const rest = numbers.slice(Number(requests.at(-1)?.after));
    response.write(rest.map((n) => item(n, `"${"x".repeat(60_000)}"`)).join(""));
    if (requests.length > 1) response.end(end);
  });
  const items = handle.stream();
  await items.next();
  await eventually(() => requests[0]?.isClosed);
  assert.equal(requests.length, 1);
  assert.deepEqual(await cursorsOf(items, ["1"]), numbers.map(String));
});

interface Sent {
  sequence: number;
  jobs: { job: string; items: { value?: unknown; gap?: true }[] }[];
}

interface JobStream {
  add(text: string): void;
  flush(): Promise<void>;
  close(): Promise<boolean>;
}

/** Returns a worker's side of the protocol in virtual time. `reply` acknowledges the request in flight. */
async function startSender(t: TestContext) {
  const load = (name: string): Promise<unknown> => import(pathToFileURL(join(packageRoot, `dist/worker/${name}.js`)).href);
  const { StreamQueue } = (await load("stream_queue")) as { StreamQueue: new (...args: unknown[]) => object };
  const { JobStream } = (await load("job_stream")) as { JobStream: new (...args: unknown[]) => JobStream };
  let milliseconds = 0;
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(process, "hrtime", () => [0, milliseconds * 1e6]);
  const requests: Sent[] = [];
  let acknowledge = (): void => undefined;
  const once = ({ body }: { body: string }) => new Promise<void>((resolve) => {
    requests.push(JSON.parse(body) as Sent);
    acknowledge = resolve;
  });
  const queue = new StreamQueue({ once }, "", new AbortController().signal);
  return {
    requests,
    job: (id: string) => new JobStream({ id }, queue, String),
    reply: () => nextTurn(acknowledge()),
    advance: (by: number) => ((milliseconds += by), nextTurn(t.mock.timers.tick(by))),
  };
}

test("the first item is sent immediately, and later items share a request after 40 ms, unless a job waits", async (t) => {
  const { requests, job, reply, advance } = await startSender(t);
  const [a, b] = [job("a"), job("b")];
  a.add("1");
  assert.deepEqual(requests, [{ sequence: 1, jobs: [{ job: "a", items: [{ value: 1 }] }] }]);
  await reply();
  a.add("2");
  b.add("3");
  await advance(39);
  assert.equal(requests.length, 1);
  await advance(2);
  assert.deepEqual(requests[1]?.jobs, [{ job: "a", items: [{ value: 2 }] }, { job: "b", items: [{ value: 3 }] }]);
  await reply();

  a.add("4");
  const flushed = a.flush();
  await nextTurn();
  assert.equal(requests.length, 3);
  a.add('"a later item does not delay the flush"');
  await reply();
  await flushed;
});

test("a noisy job loses its oldest items, and cannot starve the others", async (t) => {
  const { requests, job, reply, advance } = await startSender(t);
  const noisy = job("noisy");
  for (let n = 0; n < 100; n++) noisy.add(JSON.stringify("x".repeat(60_000)));
  for (let n = 0; n < 250; n++) job(`quiet ${n}`).add(String(n));
  await advance(41);
  for (let i = 0; i < 10; i++) await reply();
  const summary = requests.map(({ jobs }) => [jobs.length, jobs.find((each) => each.job === "noisy")?.items.length]);
  assert.deepEqual(summary, [[1, 1], [1, 6], [200, undefined], [51, 5], [1, 5], [1, 2]]);
  assert.deepEqual(requests[1]?.jobs[0]?.items[0], { gap: true });
});

test("a report waits at most 30 seconds for the job's items", async (t) => {
  const { requests, job, reply, advance } = await startSender(t);
  const stream = job("a");
  stream.add("1");
  stream.add("2");
  const closed = stream.close();
  await advance(30_000);
  assert.equal(await closed, false);
  await reply();
  assert.equal(requests.length, 1);
});
