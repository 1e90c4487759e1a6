// Hooks apply to the whole process, so these tests run in order, and the integration is switched on halfway.
import assert from "node:assert/strict";
import { once } from "node:events";
import { beforeEach, test } from "node:test";
import { context, propagation, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, type ReadableSpan, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import {
  beforeSubmit, declareTask, defineTask, middleware, type PendingSubmit, PermanentError, Snooze, type TaskOptions,
} from "mwqueue";
import { instrument } from "mwqueue/opentelemetry";
import { cluster, expireLease, mw, serve } from "./support/dev_cluster.js";
import { Daemon, eventually, instanceIn, quiet } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

type Middleware = Parameters<typeof middleware>[0];

let hook: (pending: PendingSubmit) => unknown;
let outer: Middleware;
let inner: Middleware;
beforeSubmit((pending) => hook(pending));
middleware((job, next) => outer(job, next));
middleware((job, next) => inner(job, next));
beforeEach(() => {
  hook = () => undefined;
  outer = inner = (_, next) => next();
});

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();

function spansOf({ id }: { id: string }): ReadableSpan[] {
  return exporter.getFinishedSpans().filter(({ attributes }) => attributes["messaging.message.id"] === id);
}

/** Calls a function in a new trace, and returns its result and its span's ID. */
function inRequest<T>(run: () => T): Promise<readonly [Awaited<T>, string]> {
  return trace.getTracer("test").startActiveSpan("request", async (span) => [await run(), span.spanContext().spanId] as const);
}

const labelled = defineTask("labelled", { labels: { team: "a" } }, (_: number, job) => job.labels);

const parent = defineTask("parent", { durable: true }, async (_: void, job) => {
  const child = await job.submit("child", labelled, 7);
  await job.receive("go");
  return { id: child.id, labels: await child.result() };
});

const act = defineTask("act", {}, async (what: string, job) => {
  if (what === "fail") throw new RangeError(`broken ${job.secrets.PASSWORD ?? "part"}`);
  if (what === "snooze" && job.attempt === 1) throw new Snooze("1ms");
  if (what === "hang") await once(job.signal, "abort");
  return what;
});

test("a hook runs once per task, but not in a replay or for a schedule", async (t) => {
  const seen: unknown[] = [];
  hook = ({ handler, payload, labels }) => {
    seen.push(payload);
    labels[`${handler}-${JSON.stringify(payload)}`] = "yes";
  };
  serve(t, [labelled, parent]);
  const [, second] = await cluster.client.submitMany(labelled, [1, 2]);
  assert.deepEqual(await second?.result(), { team: "a", "labelled-2": "yes" });
  await cluster.client.schedules.put("rare", labelled, 3, { cron: "@every 24h" });

  const task = await cluster.client.submit(parent);
  await eventually(async () => (await task.status()).suspended);
  await task.send("go");
  assert.deepEqual((await task.result()).labels, { team: "a", "labelled-7": "yes" });
  assert.deepEqual(seen, [1, 2, undefined, 7]);
});

test("a hook that throws or is asynchronous prevents the submit", async () => {
  hook = ({ payload }) => assert.notEqual(payload, 2, "refused");
  await assert.rejects(cluster.client.submitMany(labelled, [1, 2], { key: "refused" }), /refused/);
  await assert.rejects(cluster.client.task("key=refused/0").status(), { code: "no_task" });
  hook = () => Promise.reject(new Error("late"));
  await assert.rejects(cluster.client.submit(labelled, 1), /must be a synchronous function/);
  assert.throws(() => beforeSubmit(5 as never), /must be a synchronous function/);
  assert.throws(() => middleware(5 as never), /must be a function/);
});

test("the first middleware is the outermost, and none changes the result", async (t) => {
  const events: string[] = [];
  const recording = (name: string): Middleware => async (job, next) => {
    events.push(`${name} ${job.handler}`);
    await next();
    return events.push(`${name} end`);
  };
  [outer, inner] = [recording("outer"), recording("inner")];
  serve(t, [act]);
  assert.equal(await (await cluster.client.submit(act, "ok")).result(), "ok");
  assert.deepEqual(events, ["outer act", "inner act", "inner end", "outer end"]);
});

test("a middleware can replace an error, but cannot cause a false success", async (t) => {
  const cases: [Middleware, RegExp, attempts: number][] = [
    [(_, next) => next().catch(() => Promise.reject(new PermanentError("replaced"))), /replaced/, 1],
    [() => assert.fail("refused"), /refused/, 2],
    [(_, next) => next().catch(() => undefined), /broken part/, 2],
    [(_, next) => void next(), /broken part/, 2],
    [() => undefined, /exactly once/, 1],
    [(_, next) => next().catch(next), /exactly once/, 1],
  ];
  serve(t, [act]);
  for (const [wrap, error, attempts] of cases) {
    inner = wrap;
    const task = await cluster.client.submit(act, "fail", { retries: 1, backoff: "1ms" });
    await assert.rejects(task.result(), error);
    assert.equal((await task.status()).attempts, attempts);
  }
});

test("switching the integration on changes no recorded or unrecorded child", async (t) => {
  const variants: TaskOptions[] = [{}, { key: "k" }, { key: "kept", keyFor: "1h" }, { unique: "u" }];
  const held = defineTask("held", { name: "held", hold: true }, () => undefined);
  const family = defineTask("family", { durable: true }, async (variant: number, job) => {
    await job.submit("recorded", held);
    await job.submit("unrecorded", held, undefined, variants[variant]);
  });
  const lostEntries = new Set<string>();
  const proxy = await startProxy(cluster.env.MW_URL, (path, body) => {
    if (path.endsWith("/journal-calls")) return "unavailable"; // Each call continues on its own route.
    if (!path.endsWith("/entries") || !/"unrecorded".*"value"/.test(body)) return undefined;
    lostEntries.add(body);
    return "unavailable";
  });
  let log = "";
  const logger = { ...quiet, info: (line: string) => (log += line) };
  const untraced = serve(t, [family], { url: proxy.url, concurrency: variants.length, logger });
  t.after(proxy.close);
  const tasks = await cluster.client.submitMany(family, variants.keys());
  await eventually(() => lostEntries.size === variants.length);
  await Promise.all([untraced.close(), expireLease(instanceIn(log))]);
  const children = await mw(["ps", "--name=held", "-o", "id"]);
  assert.equal(children.split("\n").length, 2 * variants.length);

  instrument();
  serve(t, [family]);
  for (const task of tasks) await task.result();
  assert.equal(await mw(["ps", "--name=held", "-o", "id"]), children);
});

test("a repeated submit from another trace returns the first task", async () => {
  instrument();
  for (const options of [{ key: "repeated" }, { unique: "repeated-unique" }]) {
    const submit = () => cluster.client.submit(labelled, 1, { ...options, hold: true });
    const { id } = await submit();
    assert.equal((await inRequest(submit))[0].id, id);
  }
});

test("each task of a batch continues its own trace, and none continues the worker's", async (t) => {
  instrument();
  await inRequest(() => serve(t, [labelled], { concurrency: 2 }));
  const submit = () => cluster.client.submit(labelled, 1);
  const withoutTrace = submit().then((task) => [task, undefined] as const);
  const submitted = await Promise.all([inRequest(submit), inRequest(submit), withoutTrace]);
  for (const [task, spanId] of submitted) {
    await task.result();
    const spans = spansOf(task).map(({ name, kind, parentSpanContext }) => [name, kind, parentSpanContext?.spanId]);
    assert.deepEqual(spans, [["process labelled", SpanKind.CONSUMER, spanId]]);
  }
});

test("a suspension ends its span, which is the parent of a child's span", async (t) => {
  instrument();
  serve(t, [labelled, parent]);
  const [[task, cancelled], spanId] = await inRequest(() => {
    return Promise.all([cluster.client.submit(parent), cluster.client.submit(parent)]);
  });
  const first = await eventually(() => spansOf(task)[0]);
  await task.send("go");
  assert.equal(spansOf(await task.result())[0]?.parentSpanContext?.spanId, first.spanContext().spanId);

  await eventually(async () => (await cancelled.status()).suspended);
  assert.equal(await cancelled.cancel(), true);
  for (const span of [task, cancelled].flatMap(spansOf)) {
    assert.deepEqual([span.status.code, span.parentSpanContext?.spanId], [SpanStatusCode.UNSET, spanId]);
  }
});

test("a span records a failure, but no pause and no secret", async (t) => {
  instrument(provider);
  await mw(["secret", "set", "db"], "hunter22");
  const cases: [string, TaskOptions, unknown[]][] = [
    ["fail", {}, [SpanStatusCode.ERROR, "RangeError", "broken part"]],
    ["fail", { secrets: { PASSWORD: "db" } }, [SpanStatusCode.ERROR, "RangeError", undefined]],
    ["hang", { timeout: "20ms" }, [SpanStatusCode.ERROR, "JobAbortedError", "the job was aborted: timeout"]],
    ["snooze", {}, [SpanStatusCode.UNSET, undefined, undefined]],
  ];
  serve(t, [act]);
  for (const [what, options, expected] of cases) {
    const task = await cluster.client.submit(act, what, options);
    await task.result().catch(() => undefined);
    const { status, attributes, events } = spansOf(task)[0]!;
    assert.deepEqual([status.code, attributes["error.type"], events[0]?.attributes?.["exception.message"]], expected);
  }
});

test("an element's span has the element's number", async (t) => {
  instrument(provider);
  serve(t, [labelled]);
  await mw(["submit", "--handler", "labelled", "--array", "7-7", "{}"]);
  await eventually(() => exporter.getFinishedSpans().find(({ attributes }) => attributes["mw.index"] === 7));
});

test("trace labels yield to the task's own labels", async (t) => {
  instrument();
  serve(t, [labelled]);
  const many = (length: number) => Object.fromEntries(Array.from({ length }, (_, i) => [`n${i}`, "x"]));
  const cases: [Record<string, string>, string[]][] = [
    [{}, ["trace/baggage", "trace/traceparent"]],
    [many(30), ["trace/traceparent"]],
    [many(31), []],
    [{ large: "é".repeat(470) }, ["trace/traceparent"]],
    [{ "trace/traceparent": "own" }, ["trace/baggage"]],
  ];
  const withBaggage = propagation.setBaggage(context.active(), propagation.createBaggage({ user: { value: "ann" } }));
  for (const [labels, added] of cases) {
    const [task] = await context.with(withBaggage, () => inRequest(() => cluster.client.submit(labelled, 1, { labels })));
    const stored = await task.result();
    assert.deepEqual(Object.keys(stored).filter((name) => stored[name] !== labels[name]).sort(), ["team", ...added]);
  }
});

test("mwqueue worker flushes its spans before it exits", async (t) => {
  const worker = Daemon.worker("instrumented.js", [], cluster.env);
  t.after(() => worker.kill());
  await (await cluster.client.submit(declareTask("observed"))).result();
  worker.child.kill("SIGTERM");
  assert.equal(await worker.exited, 0);
  assert.match(worker.output, /exported process observed/);
});
