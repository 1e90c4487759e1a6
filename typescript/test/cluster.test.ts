// These tests use separate servers and masters, a user's token and a worker's token.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { Client, defineTask, Worker } from "mwqueue";
import { traced } from "./programs/tasks.js";
import { Daemon, eventually, linesOf, quiet, run, scratch, startCluster } from "./support/processes.js";

test("2,000 tasks survive kill -9 of workers and masters, and no attempts overlap", async (t) => {
  const cluster = await startCluster(2);
  t.after(cluster.stop);
  const workers = [0, 1].map(() => Daemon.worker("tasks.js", ["--concurrency=4", "--lease=5s"], cluster.workerEnv));
  t.after(() => Promise.all(workers.map((worker) => worker.kill())));
  const client = new Client(cluster.user);
  const file = join(scratch, "trace");
  const numbers = Array.from({ length: 2000 }, (_, n) => n);
  const results: Promise<number>[] = [];
  const deaths = new Map<string, bigint>(); // by process ID

  for (const [round, victim] of [workers[0], cluster.masters[0], workers[1], cluster.masters[1], workers[0]].entries()) {
    assert.ok(victim);
    await Promise.all(workers.map((worker) => worker.logged(/ready as/)));
    const before = linesOf(file).length;
    for (const n of numbers.slice(round * 400, round * 400 + 400)) {
      results.push(client.submit(traced, { n, file }).then((task) => task.result()));
    }
    const isBusy = (line: string): boolean => cluster.masters.includes(victim) || line.includes(` ${victim.child.pid} `);
    await eventually(() => linesOf(file).slice(before).some(isBusy));
    await victim.kill();
    deaths.set(String(victim.child.pid), process.hrtime.bigint());
    victim.start();
  }
  assert.deepEqual(await Promise.all(results), numbers.map((n) => n * n));
  assert.equal((JSON.parse(await cluster.mw("ps", "--limit=5000", "--state=done", "-o", "json")) as unknown[]).length, 2000);

  const running = new Map<string, string>(); // the process of each task's unfinished attempt
  let interrupted = 0;
  for (const [n = "", , event, pid = "", time = ""] of linesOf(file).map((line) => line.split(" "))) {
    const other = running.get(n);
    if (event === "start" && other) {
      interrupted++;
      assert.ok((deaths.get(other) ?? Infinity) < BigInt(time), `the attempts of task ${n} overlap`);
    }
    if (event === "start") running.set(n, pid);
    else running.delete(n);
  }
  t.diagnostic(`${interrupted} attempts were interrupted`);
  assert.ok(interrupted > 0);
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
