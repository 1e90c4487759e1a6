import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { blocking, careless, patient, stubborn } from "./programs/tasks.js";
import { cluster } from "./support/dev_cluster.js";
import { Daemon, eventually, packageRoot, run, scratch } from "./support/processes.js";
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
    // Every attempt outlasts the lease. If a stall of the machine ends a lease, another process tries again.
    const task = await cluster.client.submit(blocking, 7000, { queue: "blocking" });
    const result = task.result();
    for (let isDone = false; !isDone; ) {
      const worker = await startWorker(t, "blocking", ["--lease=5s"]);
      isDone = await Promise.race([result.then(() => true), worker.exited.then(() => false)]);
    }
    assert.equal((await task.status()).state, "done");
  });

  test("runs its jobs if the package was loaded under fake timers", async () => {
    // Jest does this with the option enableGlobally, in a test that calls useRealTimers.
    const program = `
      const { nextTick } = process;
      process.nextTick = () => undefined;
      const { Client, defineTask, Worker } = require(${JSON.stringify(packageRoot)});
      process.nextTick = nextTick;
      const double = defineTask("double", { queue: "faked" }, (n) => 2 * n);
      const worker = new Worker([double], { queues: ["faked"], logger: { info() {}, warn() {} } });
      worker.run();
      new Client().submitMany(double, [1, 2, 3])
        .then((tasks) => Promise.all(tasks.map((task) => task.result())))
        .then((results) => console.log(results.join()))
        .finally(() => worker.close());`;
    assert.equal(await run(process.execPath, ["--eval", program], cluster.env), "2,4,6");
  });

  test("reports progress while a handler blocks the event loop", async (t) => {
    await startWorker(t, "progress");
    const task = await cluster.client.submit(blocking, 1e6, { queue: "progress" });
    await eventually(async () => (await task.progress())?.text === "blocking");
  });

  test("dies if a handler ignores a lost lease", async (t) => {
    let isCut = false;
    const proxy = await startProxy(cluster.env.MW_URL, () => (isCut ? "unavailable" : undefined));
    t.after(proxy.close);
    const first = await startWorker(t, "stubborn", ["--lease=4s"], proxy.url);
    const gate = join(scratch, "stubborn");
    const task = await cluster.client.submit(stubborn, gate, { queue: "stubborn" });
    await eventually(async () => first.child.signalCode ?? (await task.progress())); // A stall can end the lease early.
    isCut = true;
    assert.equal(await first.exited, "SIGKILL");
    assert.match(first.output, /killing the process: the lease has expired/);
    writeFileSync(gate, "");
    const second = await startWorker(t, "stubborn");
    assert.equal(await task.result(), second.child.pid);
  });

  test("dies before the master can reassign its jobs, but leaves its handlers time to return", async () => {
    const file = pathToFileURL(join(packageRoot, "dist/worker/heartbeat_messages.js")).href;
    const { safePart, killDelay } = (await import(file)) as { safePart: number; killDelay: (...args: number[]) => number };
    for (const ttl of [1, 4, 40, 3600]) {
      const left = ttl * (1 - safePart);
      assert.ok(killDelay(ttl, left) > left / 2 && killDelay(ttl, left) < left, `${ttl}`);
    }
  });

  test("dies after --kill-after, even if the event loop is blocked", async (t) => {
    const worker = await startWorker(t, "kill", ["--kill-after=100ms"]);
    await cluster.client.submit(blocking, 100_000, { queue: "kill", timeout: "100ms" });
    assert.equal(await worker.exited, "SIGKILL");
  });

  test("logs an unhandled rejection, and continues", async (t) => {
    const worker = await startWorker(t, "careless");
    const gate = join(scratch, "careless");
    const task = await cluster.client.submit(careless, gate, { queue: "careless" });
    await worker.logged(/unhandled rejection in careless \(task-\d+\): Error: analytics is down/);
    writeFileSync(gate, "");
    assert.equal(await task.result(), 1);
  });

  test("drains after SIGTERM", async (t) => {
    const worker = await startWorker(t, "drain");
    const gate = join(scratch, "drain");
    const task = await cluster.client.submit(patient, gate, { queue: "drain" });
    await eventually(() => task.progress());
    worker.child.kill("SIGTERM");
    await worker.logged(/draining/);
    writeFileSync(gate, "");
    assert.equal(await worker.exited, 0);
    assert.equal(await task.result(), 1);
  });

  test("drains after SIGTERM has ended only the shell that npm runs it in", async (t) => {
    const command = [process.execPath, join(packageRoot, "bin/mwqueue.js"), "worker", join(__dirname, "programs/tasks.js")];
    const env = { ...cluster.env, npm_lifecycle_event: "npx" };
    const shell = new Daemon("sh", ["-c", '"$@" --queue=npx; exit', "sh", ...command], env);
    t.after(() => shell.kill());
    const gate = join(scratch, "npx");
    const task = await cluster.client.submit(patient, gate, { queue: "npx" });
    await eventually(() => task.progress());
    shell.child.kill("SIGTERM");
    await shell.logged(/draining/);
    writeFileSync(gate, "");
    await shell.exited; // It also waits for the worker, which shares the shell's output.
    assert.equal(await task.result(), 1);
  });

  test("aborts its jobs after a second signal", async (t) => {
    const worker = await startWorker(t, "abort");
    const gate = join(scratch, "abort");
    const task = await cluster.client.submit(patient, gate, { queue: "abort" });
    await eventually(() => task.progress());
    worker.child.kill("SIGTERM");
    await worker.logged(/draining/);
    await sleep(600); // An earlier signal would count as a copy of the first.
    worker.child.kill("SIGINT");
    assert.equal(await worker.exited, 0);
    writeFileSync(gate, "");
    await startWorker(t, "abort");
    assert.equal(await task.result(), 2);
  });

  test("ends its drain if the master disappears", async (t) => {
    const proxy = await startProxy(cluster.env.MW_URL, () => undefined);
    const worker = await startWorker(t, "outage", ["--lease=4s"], proxy.url);
    const gate = join(scratch, "outage");
    const task = await cluster.client.submit(patient, gate, { queue: "outage" });
    await eventually(() => task.progress());
    worker.child.kill("SIGTERM");
    proxy.close();
    writeFileSync(gate, "");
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
