// Retries and resumes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { defineTask, PermanentError, type RepairOptions } from "mwqueue";
import { cluster, mw, serve } from "./support/dev_cluster.js";

test("a retry keeps the journal, unless it starts over", async (t) => {
  let isBroken = true;
  let charges = 0;
  const order = defineTask("order", { durable: true }, async (_: void, job) => {
    const charge = await job.step("charge", () => ++charges);
    if (isBroken) throw new PermanentError("broken");
    return charge;
  });
  serve(t, [order]);
  const first = await cluster.client.submit(order);
  await assert.rejects(first.result(), /broken/);
  isBroken = false;
  const second = await first.retry();
  assert.equal(await second.result(), 1);
  await assert.rejects(first.retry(), { code: "succeeded" });
  await assert.rejects(second.resume(), { code: "succeeded" });
  assert.equal(await (await first.resume({ fromStart: true })).result(), 2);
  assert.equal(await (await second.retry()).result(), 3);
});

for (const [answer, expected] of [[{ reuse: true }, "bz"], [{ fromSteps: ["a"] }, "abz"]] as const) {
  test(`a step continues its workflow after a cleanup with ${JSON.stringify(answer)}`, async (t) => {
    let [calls, broken] = ["", "b"];
    serve(t, [defineTask("load", {}, (table: string) => {
      calls += table;
      if (table === broken) throw new PermanentError("corrupt");
      return table.toUpperCase();
    })]);
    const step = (table: string) => ({ handler: "load", run: table });
    const tasks = { a: step("a"), b: { ...step("b"), after: "a" }, z: { ...step("z"), finally: true } };
    const headers = { authorization: `Bearer ${cluster.env.MW_TOKEN}` };
    const body = JSON.stringify({ tasks });
    const response = await fetch(`${cluster.env.MW_URL}/v1/workflows`, { method: "POST", body, headers });
    const run = (await response.json()) as { id: string; tasks: { b: { id: string } } };
    await assert.rejects(cluster.client.task(run.id).result(), /corrupt|failed/);
    [calls, broken] = ["", ""];
    const failed = cluster.client.task(run.tasks.b.id);
    await assert.rejects(failed.retry(), { code: "cleaned_work", message: /fromStart or reuse/ });
    assert.equal(await (await failed.retry(answer)).result(), "B");
    await mw(["wait", "--with-retries", run.id]);
    assert.equal(calls, expected);
  });
}

for (const [answer, expected] of [["current", 2], ["original", 1]] as const) {
  test(`a run of a changed schedule is retried with ${answer}`, async (t) => {
    let isBroken = true;
    const report = defineTask("report", {}, (n: number) => (isBroken ? Promise.reject(new PermanentError("broken")) : n));
    serve(t, [report]);
    await cluster.client.schedules.put(answer, report, 1, { cron: "@yearly" });
    const failed = cluster.client.task((await mw(["cron", "run", answer])).trim());
    await assert.rejects(failed.result(), /broken/);
    isBroken = false;
    await cluster.client.schedules.put(answer, report, 2, { cron: "@yearly" });
    await assert.rejects(failed.retry(), { code: "definition_changed", message: /current or original/ });
    assert.equal(await (await failed.retry({ [answer]: true })).result(), expected);
  });
}

test("invalid options are refused", async () => {
  for (const options of [{ from: ["a"] }, { fromSteps: "a" }, { reuse: "no" }]) {
    await assert.rejects(cluster.client.task("0").retry(options as RepairOptions), TypeError);
  }
});
