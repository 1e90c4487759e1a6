import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { blocking, patient, stubborn } from "./programs/tasks.js";
import { cluster } from "./support/dev_cluster.js";
import { Daemon, eventually, linesOf, scratch } from "./support/processes.js";
import { startProxy } from "./support/proxy.js";

/** Starts a worker for the test's own queue. */
async function startWorker(t: TestContext, queue: string, flags: string[] = [], url = cluster.env.MW_URL): Promise<Daemon> {
  const worker = Daemon.worker("tasks.js", [`--queue=${queue}`, ...flags], { ...cluster.env, MW_URL: url });
  t.after(() => worker.kill());
  await worker.logged(/ready as/);
  return worker;
}

describe("a worker process", { concurrency: true }, () => {
  test("keeps its lease while a handler blocks the event loop", async (t) => {
    await startWorker(t, "blocking", ["--lease=3s"]);
    const task = await cluster.client.submit(blocking, 7000, { queue: "blocking" });
    await eventually(async () => (await task.progress())?.text === "blocking");
    assert.equal(await task.result(), 1);
  });

  test("dies before a handler that ignores a lost lease can overlap its next attempt", async (t) => {
    let isCut = false;
    const proxy = await startProxy(cluster.env.MW_URL, () => (isCut ? "unavailable" : undefined));
    t.after(proxy.close);
    const first = await startWorker(t, "stubborn", ["--lease=4s"], proxy.url);
    const file = join(scratch, "stubborn");
    const task = await cluster.client.submit(stubborn, file, { queue: "stubborn" });
    await eventually(() => linesOf(file).length);
    await startWorker(t, "stubborn");
    isCut = true;
    await task.result();
    assert.equal(await first.exited, "SIGKILL");
    assert.match(first.output, /killing the process: the lease has expired/);
    assert.match(linesOf(file).map((line) => line[0]).join(""), /^1+2$/);
  });

  test("dies after --kill-after, even if the event loop is blocked", async (t) => {
    const worker = await startWorker(t, "kill", ["--kill-after=100ms"]);
    await cluster.client.submit(blocking, 100_000, { queue: "kill", timeout: "100ms" });
    assert.equal(await worker.exited, "SIGKILL");
  });

  test("drains after SIGTERM", async (t) => {
    const worker = await startWorker(t, "drain");
    const task = await cluster.client.submit(patient, 2000, { queue: "drain" });
    await eventually(async () => (await task.progress()) ?? (await task.status()).finished);
    worker.child.kill("SIGTERM");
    assert.equal(await worker.exited, 0);
    assert.equal(await task.result(), 1);
  });

  test("aborts its jobs after a second signal", async (t) => {
    const worker = await startWorker(t, "abort");
    const task = await cluster.client.submit(patient, 100_000, { queue: "abort" });
    await eventually(() => task.progress());
    worker.child.kill("SIGTERM");
    await worker.logged(/draining/);
    await sleep(600); // An earlier signal would count as a copy of the first.
    worker.child.kill("SIGINT");
    assert.equal(await worker.exited, 0);
    await startWorker(t, "abort");
    assert.equal(await task.result(), 2);
  });

  test("ends its drain if the master disappears", async (t) => {
    const proxy = await startProxy(cluster.env.MW_URL, () => undefined);
    const worker = await startWorker(t, "outage", ["--lease=4s"], proxy.url);
    const task = await cluster.client.submit(patient, 1500, { queue: "outage" });
    await eventually(async () => (await task.progress()) ?? (await task.status()).finished);
    worker.child.kill("SIGTERM");
    proxy.close();
    assert.equal(await worker.exited, 0);
  });

  test("explains a wrong command line", async () => {
    const cases = [
      ["missing.js", [], /missing\.js does not exist/],
      ["../support/proxy.js", [], /exports no task/],
      ["tasks.js", ["--concurrency=many"], /--concurrency needs a whole number/],
    ] as const;
    for (const [file, flags, message] of cases) {
      const worker = Daemon.worker(file, [...flags], cluster.env);
      assert.equal(await worker.exited, 2);
      assert.match(worker.output, message);
    }
  });
});
