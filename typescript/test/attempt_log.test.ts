// The worker's one entry per attempt. The tests of the Go and Python packages check the same outcomes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import { defineTask, type Job, PermanentError, Snooze, type SubmitOptions, type WorkerOptions } from "mwqueue";
import { cluster, expireLease, latch, mw, serve } from "./support/dev_cluster.js";
import { eventually, instanceIn, quiet } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

const started = new Set<string>();

async function perform(what: string, job: Job): Promise<string> {
  started.add(job.taskId);
  if (what === "error") throw new RangeError("no");
  if (what === "permanent") throw new PermanentError("no");
  if (what === "secret") throw new PermanentError(job.secrets.PASSWORD ?? "");
  if (what === "snooze" && job.attempt === 1) throw new Snooze("1ms");
  if (what === "2 KiB") return "x".repeat(2 << 10);
  if (what.startsWith("block") && (job.attempt === 1 || what !== "block once")) {
    if (!job.signal.aborted) await once(job.signal, "abort");
    if (what === "block and throw") throw new RangeError("no");
    job.signal.throwIfAborted();
  }
  return "";
}

const act = defineTask("act", {}, perform);
const sleeper = defineTask("sleeper", { durable: true }, async (_: void, job) => {
  await job.sleep("pause", "1s");
  throw new PermanentError("no");
});

/** Runs a worker on the test's own queue, and collects its entries as `LEVEL handler attempt [retry] [stack] cause`. */
function serveLogged(t: TestContext, options: WorkerOptions = {}) {
  const queue = t.name.replaceAll(/\W+/g, "-").slice(0, 40);
  const lines: [string, string][] = [];
  const at = (level: string) => (message: string) => void lines.push([level, message]);
  const logger = { info: at("INFO"), warn: at("WARN"), error: at("ERROR") };
  const worker = serve(t, [act, sleeper], { logger, concurrency: 8, queues: [queue], ...options });
  const entriesOf = (id: string): string[] => lines.flatMap(([level, message]) => {
    const [, handler, task, cause, attempt, retry] = /^mwqueue: (\w+) \((\S+)\) (.*) \(attempt (\d+), (.*)\)/.exec(message) ?? [];
    const flags = (retry === "will be retried" ? " retry" : "") + (message.includes("attempt_log.test.js") ? " stack" : "");
    return task === id ? [`${level} ${handler} ${attempt}${flags} ${cause}`] : [];
  });
  const submit = (what: string, more: SubmitOptions = {}) => cluster.client.submit(act, what, { queue, ...more });

  /** Closes the worker when it has logged enough, and compares the start of each entry. */
  async function check(expected: [string, string[]][]): Promise<void> {
    await eventually(() => expected.every(([id, wanted]) => entriesOf(id).length >= wanted.length));
    await worker.close();
    for (const [id, wanted] of expected) {
      assert.deepEqual(entriesOf(id).map((entry, i) => entry.slice(0, wanted[i]?.length)), wanted);
    }
  }
  return { worker, queue, lines, submit, check };
}

test("each failure has one entry", async (t) => {
  await mw(["secret", "set", "db"], "hunter22");
  const { queue, lines, submit, check } = serveLogged(t);
  const retry = { retries: 1, backoff: "1ms" } as const;
  const failures = ["WARN act 1 retry stack failed: RangeError: no", "WARN act 2 stack failed: RangeError: no"];
  const cases: [string, SubmitOptions, string[]][] = [
    ["succeed", {}, []],
    ["snooze", {}, []],
    ["snooze", { atMostOnce: true }, ["WARN act 1 failed: the task's options forbid a snooze"]],
    ["error", retry, failures],
    ["permanent", retry, ["WARN act 1 stack failed: PermanentError: no"]],
    ["secret", { secrets: { PASSWORD: "db" } }, ["WARN act 1 stack failed: PermanentError: ***"]],
    ["block", { ...retry, timeout: "50ms" }, ["WARN act 1 retry timed out", "WARN act 2 timed out"]],
    ["block and throw", { retries: 0, timeout: "50ms" }, ["WARN act 1 stack timed out: RangeError: no"]],
    ["error", { retries: 1, backoff: "2h", expire: "1h" }, ["WARN act 1 stack failed"]],
    ["error", { retries: 1, backoff: "30m", expire: "1h" }, ["WARN act 1 retry stack failed"]],
  ];
  const expected: [string, string[]][] = [];
  for (const [what, options, wanted] of cases) {
    const handle = await submit(what, options);
    expected.push([handle.id, wanted]);
    if (wanted.length === 0) await handle.result();
  }
  const post = async (fields: string): Promise<string> => {
    const body = `{"handler": "act", "queue": "${queue}", "retries": 1, "backoff": "1ms", ${fields}}`;
    const headers = { authorization: `Bearer ${cluster.env.MW_TOKEN}` };
    const response = await fetch(`${cluster.env.MW_URL}/v1/tasks`, { method: "POST", headers, body });
    assert.ok(response.ok, await response.clone().text());
    return ((await response.json()) as { id: string }).id;
  };
  const array = await post('"values": ["succeed", "error"]');
  await check([
    ...expected,
    [`${array}.1`, []], [`${array}.2`, failures],
    [await post('"run": 9007199254740993'), ["WARN act 1 failed: args"]],
    [await post('"run": "block", "timeout": "50ms", "fail-on": "124"'), ["WARN act 1 timed out"]],
    // On a busy machine, the sleep can end without a suspension.
    [(await cluster.client.submit(sleeper, undefined, { queue })).id, ["WARN sleeper"]],
  ]);
  assert.doesNotMatch(lines.join(), /hunter22/);
});

test("an expiry has one entry", async (t) => {
  const { submit, check } = serveLogged(t);
  const id = await eventually(async () => {
    const handle = await submit("block", { expire: "1s", retries: 1 });
    await assert.rejects(handle.result());
    return started.has(handle.id) ? handle.id : undefined; // The task can expire before it starts.
  });
  await check([[id, ["WARN act 1 expired"]]]);
});

test("a rejected result has one entry", async (t) => {
  const proxy = await startProxy(cluster.env.MW_URL, (_, body) => (body.includes("xxxx") ? "too large" : undefined));
  const { submit, check } = serveLogged(t, { url: proxy.url });
  t.after(proxy.close);
  await check([[(await submit("2 KiB")).id, ["WARN act 1 failed: the master rejected the result"]]]);
});

test("each cancellation has one entry", async (t) => {
  const { submit, check } = serveLogged(t);
  const [plain, throwing] = [await submit("block"), await submit("block and throw")];
  await eventually(() => started.has(plain.id) && started.has(throwing.id));
  await Promise.all([plain.cancel(), throwing.cancel()]);
  await check([[plain.id, ["INFO act 1 cancelled"]], [throwing.id, ["WARN act 1 stack cancelled: RangeError: no"]]]);
});

for (const cause of ["shutting down", "lease"]) {
  test(`an interruption has one entry: ${cause}`, async (t) => {
    const { worker, lines, submit, check } = serveLogged(t);
    const [repeated, lost] = [await submit("block once"), await submit("block once", { atMostOnce: true })];
    await eventually(() => started.has(repeated.id) && started.has(lost.id));
    await (cause === "lease" ? expireLease(instanceIn(lines.join())) : worker.close());
    await check([[repeated.id, ["WARN act 1 retry interrupted"]], [lost.id, ["WARN act 1 interrupted"]]]);
    assert.match(lines.join("\n"), new RegExp(`interrupted: .*${cause}`));
  });
}

test("a logger receives a final failure as one string", async (t) => {
  const [warned, warn] = latch<unknown[]>();
  const { submit } = serveLogged(t, { logger: { ...quiet, warn: (...values: unknown[]) => warn(values) } });
  const { id } = await submit("permanent");
  const [message, ...rest] = await warned;
  assert.ok(String(message).startsWith(`mwqueue: act (${id}) failed: PermanentError: no (attempt 1, will not be retried)\n`));
  assert.deepEqual(rest, []);
});
