// These tests use separate servers and masters, a user's token and a worker's token.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client, defineTask, Worker } from "mwqueue";
import { traced } from "./programs/tasks.js";
import { Daemon, eventually, expire, instanceIn, linesOf, quiet, run, scratch, startCluster } from "./support/processes.js";

test("2,000 tasks survive kill -9 of workers and masters, and no attempts overlap", async (t) => {
  const cluster = await startCluster(2);
  t.after(cluster.stop);
  const workers = [0, 1].map(() => Daemon.worker("tasks.js", ["--concurrency=4", "--lease=10m"], cluster.workerEnv));
  t.after(() => Promise.all(workers.map((worker) => worker.kill())));
  const client = new Client({ ...cluster.user, retryFor: "2m" });
  const file = join(scratch, "trace");
  const numbers = Array.from({ length: 2000 }, (_, n) => n);
  const results: Promise<number>[] = [];
  const deaths = new Map<string, bigint>(); // by process ID
  const doomed: number[] = []; // the tasks whose worker was killed during their attempt

  // In each round, one task waits at a gate, so that it is running during the kill.
  for (const [round, master] of [undefined, cluster.masters[0], undefined, cluster.masters[1], undefined].entries()) {
    await Promise.all(workers.map((worker) => worker.logged(/ready as/)));
    const [held, gate] = [round * 400 + 50, join(scratch, `gate-${round}`)];
    for (const n of numbers.slice(round * 400, round * 400 + 400)) {
      results.push(client.submit(traced, { n, file, gate: n === held ? gate : undefined }).then((task) => task.result()));
    }
    const [, , pid = ""] = (await eventually(() => linesOf(file).find((line) => line.startsWith(`${held} start `)))).split(" ");
    const victim = master ?? workers.find(({ child }) => String(child.pid) === pid);
    assert.ok(victim);
    await victim.kill();
    if (!master) {
      deaths.set(pid, process.hrtime.bigint());
      doomed.push(held);
      await expire(instanceIn(victim.output), cluster.worker);
    }
    victim.start();
    if (master) await master.logged(/127\.0\.0\.1/);
    writeFileSync(gate, "");
  }
  assert.deepEqual(await Promise.all(results), numbers.map((n) => n * n));
  assert.equal((JSON.parse(await cluster.mw("ps", "--limit=5000", "--state=done", "-o", "json")) as unknown[]).length, 2000);

  const running = new Map<string, string>(); // the process of each task's unfinished attempt
  const interrupted = new Set<number>();
  for (const [n = "", event, pid = "", time = ""] of linesOf(file).map((line) => line.split(" "))) {
    const other = running.get(n);
    if (event === "start" && other) {
      interrupted.add(Number(n));
      assert.ok((deaths.get(other) ?? Infinity) < BigInt(time), `the attempts of task ${n} overlap`);
    }
    if (event === "start") running.set(n, pid);
    else running.delete(n);
  }
  t.diagnostic(`${interrupted.size} tasks were interrupted`);
  assert.deepEqual(doomed.filter((n) => interrupted.has(n)), [50, 850, 1650]);
});

test("a user's durable function and its child run over TLS with a private CA", async (t) => {
  const [cert, key] = [join(scratch, "cert.pem"), join(scratch, "key.pem")];
  const flags = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mw -addext subjectAltName=IP:127.0.0.1";
  await run("openssl", [...flags.split(" "), "-out", cert, "-keyout", key]);
  const cluster = await startCluster(1, [`--api-cert=${cert}`, `--api-key=${key}`]);
  t.after(cluster.stop);
  await assert.rejects(new Client(cluster.user).schedules.list(), /cannot verify .* set MW_TLS_CA/);
  await assert.rejects(new Client({ ...cluster.user, caFile: key }).schedules.list(), /cannot read a CA certificate/);

  const child = defineTask("child", {}, (n: number) => n + 1);
  const parent = defineTask("parent", { durable: true }, async (_: void, job) => (await job.submit("a", child, 1)).result());
  const worker = new Worker([parent, child], { ...cluster.worker, caFile: cert, logger: quiet });
  const running = worker.run();
  const task = await new Client({ ...cluster.user, caFile: cert }).submit(parent);
  assert.equal(await task.result(), 2);

  const rejected = assert.rejects(running, { code: "unauthenticated" });
  await cluster.mw("token", "revoke", "node");
  await rejected;
});
