// These tests need no cluster: every value is refused before the client connects. tsc checks the type errors.
import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { Client, ConfigError, declareTask, defineTask, Worker } from "mwqueue";
import { z } from "zod";
import "./support/processes.js";

const client = new Client();
const anything = declareTask<unknown, unknown>("anything");

test("a value that JSON would change is refused with its path", async () => {
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  class Point {
    x = 1;
  }
  const cases: [unknown, string][] = [
    [{ at: new Date() }, "args.at is an instance of Date"],
    [[1, new Map()], "args[1] is an instance of Map"],
    [{ a: { b: [1n] } }, "args.a.b[0] is a bigint"],
    [NaN, "args is NaN"],
    [{ n: -Infinity }, "args.n is -Infinity"],
    [[undefined], "args[0] is undefined"],
    [new Array(1), "args[0] is undefined"],
    [{ toJSON: () => 1 }, "args.toJSON is a function"],
    [Object.defineProperty({}, "toJSON", { value: () => 1 }), "args.toJSON is a function"],
    [/(?<n>\d)/.exec("1"), "args is an array with named properties"],
    [Buffer.from("x"), "args is an instance of Buffer"],
    [new Point(), "args is an instance of Point"],
    [{ [Symbol()]: 1 }, "args is an object with a symbol key"],
    [circular, "args.self is a circular reference"],
  ];
  for (const [value, message] of cases) {
    await assert.rejects(client.submit(anything, value), (error: Error) => error.message.startsWith(message), message);
  }
});

test("plain values get as far as the connection", async () => {
  const shared = { a: 1 };
  for (const value of [undefined, { a: undefined }, [shared, shared], Object.create(null), runInNewContext("({ a: [] })")]) {
    await assert.rejects(client.submit(anything, value), ConfigError);
  }
});

test("arguments and results are typed", async () => {
  interface Tree {
    name: string;
    children?: readonly Tree[];
  }
  const size = defineTask("size", {}, (tree: Tree) => Promise.resolve({ size: tree.children?.length ?? 0 }));
  const dated = declareTask<{ at: Date }>("dated");
  await assert.rejects(async () => {
    const { size: n } = await (await client.submit(size, { name: "a", children: [{ name: "b" }] })).result();
    n satisfies number;
    // @ts-expect-error The name has the wrong type.
    await client.submit(size, { name: 1 });
    // @ts-expect-error The arguments are missing.
    await client.submit(size);
    // @ts-expect-error JSON would change the Date.
    await client.submit(dated, { at: new Date() });
    // @ts-expect-error JSON would change the Map.
    defineTask("map", {}, () => Promise.resolve({ all: new Map() }));
    // @ts-expect-error Only a durable function has steps.
    defineTask("plain", {}, (_: void, job) => void job.step);
    // @ts-expect-error JSON would change the step's result.
    defineTask("steps", { durable: true }, (_: void, job) => void job.step("now", () => new Date()));
    // @ts-expect-error The item would become null.
    defineTask("found", {}, () => [["a"].find(Boolean)]);
    // @ts-expect-error The handler does not return the declared type.
    declareTask<string, number>("length").implement((text) => text);
  }, ConfigError);
});

test("a schema is checked at the submit", async () => {
  const greet = declareTask("greet", { schema: z.object({ to: z.array(z.email()) }) });
  await assert.rejects(client.submit(greet, { to: ["nobody"] }), /invalid arguments for greet: args\.to\.0: /);
});

test("a durable function's schema can strip properties, but cannot add or change a value", async () => {
  const durable = (schema: z.ZodType) => defineTask("order", { durable: true, schema }, () => 1);
  const order = durable(z.object({ id: z.string().default(() => String(Math.random())) }));
  await assert.rejects(client.submit(order, {}), /durable function order changes args\.id, but may only validate/);
  const plan = durable(z.array(z.object({ cents: z.number().transform((n) => n * 100) })));
  await assert.rejects(client.submit(plan, [{ cents: 5 }]), /changes args\.0\.cents/);
  const filtered = durable(z.array(z.number()).transform((all) => all.filter(Boolean)));
  await assert.rejects(client.submit(filtered, [1, 0]), /changes args,/);
  await assert.rejects(client.submit(order, { id: "a", note: "unknown" }), ConfigError);
});

test("invalid options are refused with the remedy", async () => {
  const task = defineTask("task", {}, () => 1);
  assert.throws(() => declareTask("a", { attempts: 3 } as never), /unknown option attempts; use retries/);
  assert.throws(() => declareTask("a", { timeout: 5000 } as never), /timeout must be a duration with a unit/);
  for (const delay of ["", "5", "5 m", "-1s", "1s5", "1e3s"]) assert.throws(() => declareTask("a", { delay }), TypeError, delay);
  assert.throws(() => declareTask("a", { backoff: "1m..1s" }), /ascending/);
  assert.throws(() => new Worker([task], { concurrency: 0 }), /concurrency must be 1 or more/);
  assert.throws(() => new Worker([task, defineTask("task", {}, () => 2)]), /two tasks have the name task/);
  assert.throws(() => new Worker([anything as never]), /defineTask or implement/);
  const joining = declareTask<number>("a", { unique: "u", join: true });
  await assert.rejects(client.submitMany(joining, [1, 2]), /cannot share a unique key/);
  for (const id of ["../tokens", "4294967296"]) assert.throws(() => client.task(id), /invalid task ID/);
  const ids = ["42", "2147483648", "task--000000001"].map((id) => client.task(id).id);
  assert.deepEqual(ids, ["task-0000000042", "task--2147483648", "task--000000001"]);
  await assert.rejects(client.task("1").result({ timeout: 5 } as never), /unknown option timeout; the options are signal/);
});
