// The part of the outbox that needs no database. postgres/outbox.test.ts has the rest.
import assert from "node:assert/strict";
import { test } from "node:test";
import { declareTask, defineTask, Outbox, type OutboxTransaction, type TaskOptions } from "mwqueue";
import { cluster, mw, serve } from "./support/dev_cluster.js";

const unserved = declareTask<unknown>("unserved");

/** A database whose statements all succeed. It keeps the tasks that were inserted. */
async function openOutbox() {
  const inserted: string[] = [];
  const transaction: OutboxTransaction = {
    query(text, [task = ""]) {
      if (text.startsWith("INSERT")) inserted.push(task);
      return Promise.resolve([{ id: "1" }]);
    },
  };
  const outbox = await Outbox.open({ connect: () => Promise.resolve({ ...transaction, release: () => undefined }) });
  return { outbox, transaction, inserted };
}

async function request<T>(path: string, body?: string): Promise<T> {
  const headers = { "authorization": `Bearer ${cluster.env.MW_TOKEN}`, "content-type": "application/json" };
  const response = await fetch(`${cluster.env.MW_URL}/v1${path}`, { method: body ? "POST" : "GET", headers, body });
  const text = await response.text();
  assert.ok(response.ok, `${body}: ${text}`);
  return JSON.parse(text) as T;
}

test("with every option, a row holds the task that a submit creates", async () => {
  const { outbox, transaction, inserted } = await openOutbox();
  await mw(["secret", "set", "password"], "hunter2");
  await mw(["webhook", "allow", "hooks.invalid"]);
  const [a, b] = [await cluster.client.submit(unserved, 1), await cluster.client.submit(unserved, 2)];
  const secrets = { DB: "password", DB_2: "password" };
  const samples: Record<keyof TaskOptions, TaskOptions[]> = {
    name: [{ name: "é <a>" }, { name: "" }],
    env: [{ env: { A: "1", EMPTY: "", N: 2 as never } }, { env: {} }],
    secrets: [{ secrets }],
    labels: [{ labels: { tenant: "acme", flag: true as never } }],
    queue: [{ queue: "mail" }, { queue: "default" }],
    priority: [{ priority: -7 }, { priority: 0 }, { priority: null as never }],
    hold: [{ hold: true }, { hold: false }],
    key: [{ key: 'é"\\\n\u2028😀' }],
    keyFor: [{ keyFor: "30d" }, { keyFor: "0s" }],
    unique: [{ unique: "unique" }],
    join: [{ unique: "join", join: false }],
    debounce: [{ unique: "debounce", debounce: "1h" }, { unique: "no debounce", debounce: "0s" }],
    maxDelay: [{ unique: "maxDelay", debounce: "1h", maxDelay: "2h" }],
    successor: [{ unique: "successor", successor: true }],
    after: [{ after: [b, a, String(Number(a.id.slice(5)))], afterAny: [b], afterFailed: [a] }, { after: [] }],
    afterAny: [{ afterAny: [a.id] }],
    afterFailed: [{ afterFailed: [a] }],
    orderKey: [{ orderKey: "account-7" }],
    orderContinue: [{ orderKey: "account-8", orderContinue: true }],
    cpus: [{ cpus: 2 }],
    mem: [{ mem: "8G" }, { mem: "512K" }],
    gpus: [{ gpus: 2 }, { gpus: 0.25 }, { gpus: 0.3339 }, { gpus: 0 }],
    need: [{ need: { "license": 2, "tenant:acme": 1, "gpus": 0.5 } }],
    on: [{ on: { arch: "arm64" } }],
    constraint: [{ constraint: "(a100|h100)&!node=w3" }],
    exclusive: [{ exclusive: true }],
    at: [{ at: new Date("2999-01-05T03:00:00.120Z") }],
    delay: [{ delay: "1h0.1s" }, { delay: "0s" }],
    timeout: [{ timeout: "1.1ms" }],
    expire: [{ expire: "52w1ms" }],
    retries: [{ retries: 3 }],
    backoff: [{ retries: 3, backoff: "2s..5m" }, { retries: 1, backoff: "30s" }],
    atMostOnce: [{ atMostOnce: true }],
    onFailure: [{ onFailure: "./alert.sh" }, { secrets, onFailure: 'alert "$DB_2"' }],
    onSuccess: [{ secrets, onSuccess: "publish" }],
    webhook: [{ webhook: "https://hooks.invalid/done" }],
  };
  const specOf = async (id: string): Promise<unknown> => {
    const { spec } = await request<{ spec: { debounce?: object } }>(`/tasks/${id}`);
    return { ...spec, debounce: spec.debounce && { ...spec.debounce, by: "", since: "", follows: [], replaces: [] } };
  };
  for (const [i, sample] of Object.values(samples).flat().entries()) {
    const options = sample.unique ? sample : { key: `sample-${i}`, ...sample };
    const args = [undefined, null, { text: "<\0\ud800>" }][i % 3];
    const submitted = await specOf((await cluster.client.submit(unserved, args, options)).id);
    await outbox.enqueue(transaction, unserved, args, options);
    // The master refuses a key that a different task holds, except for debouncing.
    const { id } = await request<{ id: string }>("/specs", `{"specs":[${inserted.pop()}]}`);
    assert.deepEqual(await specOf(id), submitted);
  }
});

test("an invalid task is refused before its row is inserted", async () => {
  const { outbox, transaction, inserted } = await openOutbox();
  const cases: [TaskOptions, RegExp][] = [
    [{ key: "a", unique: "b" }, /key or unique, not both/],
    [{ unique: "a", keyFor: "1h" }, /keyFor cannot be used with unique/],
    [{ join: true }, /require unique/],
    [{ key: "a", debounce: "1s" }, /require unique/],
    [{ unique: "a", join: true, successor: true }, /join cannot be combined/],
    [{ unique: "a", debounce: "1s", delay: "1s" }, /debounce sets the start time/],
    [{ unique: "a", maxDelay: "1s" }, /maxDelay requires debounce/],
    [{ unique: "a", debounce: "2s", maxDelay: "1s" }, /at least as long as debounce/],
    [{ atMostOnce: true, retries: 1 }, /atMostOnce cannot be combined/],
    [{ backoff: "1s" }, /backoff requires retries/],
    [{ env: { A: "1" }, secrets: { A: "a" } }, /the same variable/],
    [{ orderContinue: true }, /requires orderKey/],
    [{ orderKey: "é".repeat(101) }, /at most 200 bytes/],
    [{ key: "é".repeat(4097) }, /key has 8194 bytes, but at most 8192/],
    [{ unique: "x".repeat(8193) }, /unique has 8193 bytes/],
    [{ name: "x".repeat(4097) }, /name has 4097 bytes, but at most 4096/],
    [{ env: { ["X".repeat(4097)]: "1" } }, /a name in env has 4097 bytes/],
    [{ on: { site: "x".repeat(4097) } }, /on.site has 4097 bytes/],
    [{ key: "a\0" }, /key must be Unicode text/],
    [{ key: "\ud800" }, /key must be Unicode text/],
    [{ key: 17 as never }, /key must be Unicode text/],
    [{ key: "00000000-0000-8000-8000-000000000000" }, /bare UUID/],
    [{ queue: "a b" }, /invalid queue/],
    [{ priority: 101 }, /priority must be a whole number from -100 to 100/],
    [{ retries: 1.5 }, /retries must be a whole number/],
    [{ hold: "yes" as never }, /hold must be true or false/],
    [{ labels: { "a b": "c" } }, /invalid label name/],
    [{ labels: { a: "x".repeat(1024) } }, /at most 32 labels with 1024 bytes/],
    [{ env: { A: null as never } }, /env.A must be Unicode text/],
    [{ mem: "8" }, /mem must be a size/],
    [{ cpus: 0 }, /cpus must be a whole number of at least 1/],
    [{ cpus: 2, need: { cpus: 2 } }, /not both/],
    [{ after: ["key=a"] }, /cannot look up key=a/],
    [{ attempts: 3 } as never, /use retries/],
  ];
  for (const [options, message] of cases) await assert.rejects(outbox.enqueue(transaction, unserved, 1, options), message);
  await assert.rejects(outbox.enqueue(transaction, unserved, 1n), /args is a bigint/);
  await assert.rejects(outbox.enqueue(transaction, unserved, "x".repeat(64 << 20)), /limit of 64 MiB/);
  await assert.rejects(outbox.enqueue({} as never, unserved, 1), /needs an adapter/);
  await assert.rejects(outbox.enqueue({ query: () => Promise.resolve(1 as never) }, unserved, 1), /must return an array of rows/);
  assert.deepEqual(inserted, []);
});

test("a durable function enqueues only inside a step", async (t) => {
  const { outbox, transaction, inserted } = await openOutbox();
  const enqueue = (): Promise<string> => outbox.enqueue(transaction, unserved, 1);
  const plain = defineTask("plain", {}, enqueue);
  const inside = defineTask("inside", { durable: true }, async (_: void, job) => {
    await job.step("enqueue", enqueue);
    await job.sleep("replay", "1ms");
    await (await job.submit("child", plain)).result();
  });
  const outside = defineTask("outside", { durable: true, retries: 3 }, async (_: void, job) => {
    await job.step("first", () => 1);
    await enqueue().catch(() => undefined);
  });
  serve(t, [plain, inside, outside]);
  await (await cluster.client.submit(inside)).result();
  await assert.rejects((await cluster.client.submit(outside)).result(), /move the whole transaction into one job.step/);
  assert.equal(inserted.length, 2);
});
