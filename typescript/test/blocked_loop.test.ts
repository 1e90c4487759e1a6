import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { blocking, chunking, computing } from "./programs/tasks.js";
import { cluster, mw } from "./support/dev_cluster.js";
import { Daemon, eventually, instanceIn, linesOf, scratch } from "./support/processes.js";
import { type Fault, startProxy } from "./support/proxy.js";

/** Returns the helpers for a test's own queue. */
function setUp(t: TestContext, queue: string) {
  const file = join(scratch, `${queue}.starts`);
  const gate = join(scratch, `${queue}.gate`);
  let count = 0;
  const quick = (n: number) => Array.from({ length: n }, () => ({ n: count++, file }));
  return {
    quick,
    blocker: () => ({ n: count++, file, gate }),
    unblock: () => writeFileSync(gate, ""),
    starts: () => linesOf(file).map((line) => Number(line.split(" ")[0])).sort((a, b) => a - b),
    allOnce: () => [...Array(count).keys()],
    submit: (args: ReturnType<typeof quick>, atMostOnce = false) => {
      return cluster.client.submitMany(computing, args, { queue, atMostOnce });
    },
    submitChunks: (ms: number, ...gates: string[]) => cluster.client.submit(chunking, { ms, gates: [...gates, gate] }, { queue }),
    startWorker: async (concurrency: number, faultOf: (path: string, body: string) => Fault = () => undefined, lease = "40s") => {
      const proxy = await startProxy(cluster.env.MW_URL, faultOf);
      const flags = [`--queue=${queue}`, `--concurrency=${concurrency}`, `--lease=${lease}`];
      const worker = Daemon.worker("tasks.js", flags, { ...cluster.env, MW_URL: proxy.url });
      t.after(() => worker.kill().then(proxy.close));
      await worker.logged(/ready as/);
      return worker;
    },
  };
}

async function resultsOf<T>(tasks: { result(): Promise<T> }[]): Promise<T[]> {
  return Promise.all(tasks.map((task) => task.result()));
}

/** Returns the activity and the reason that mw workers lists for a worker. */
async function listing(instance: string): Promise<(string | undefined)[]> {
  const workers = JSON.parse(await mw(["workers", "-o", "json"])) as { instance: string; activity: string; reason?: string }[];
  const listed = workers.find((each) => each.instance === instance);
  return [listed?.activity, listed?.reason];
}

describe("a blocked worker", { concurrency: true }, () => {
  test("returns its prefetched jobs, and reports its finished jobs", async (t) => {
    const { quick, blocker, submit, startWorker, starts, allOnce, unblock } = setUp(t, "prefetched");
    const first = await startWorker(1);
    await resultsOf(await submit(quick(300))); // The master prefetches only for a worker whose jobs are short.
    const tasks = await submit([...quick(3), blocker(), ...quick(20)]);
    const blocked = tasks.splice(3, 1);
    await eventually(() => starts().includes(303));

    const second = await startWorker(1);
    assert.deepEqual((await resultsOf(tasks)).map(({ attempt }) => attempt), Array(23).fill(1));
    await second.kill();
    unblock();
    assert.deepEqual(await resultsOf(blocked), [{ pid: first.child.pid, attempt: 1 }]);
    first.child.kill("SIGTERM");
    assert.equal(await first.exited, 0);
    assert.deepEqual(starts(), allOnce());
  });

  test("starts no prefetched job after a signal that has arrived during a short block", async (t) => {
    const { quick, blocker, submit, startWorker, starts, unblock } = setUp(t, "signalled");
    const worker = await startWorker(1);
    await resultsOf(await submit(quick(300)));
    await submit([blocker(), ...quick(20)]);
    await eventually(() => starts().includes(300));
    const before = starts();
    worker.child.kill("SIGTERM");
    await sleep(50); // the block's minimum duration
    unblock();
    assert.equal(await worker.exited, 0);
    assert.deepEqual(starts(), before);
  });

  test("gets no tasks, is named in its log and by mw workers, and recovers", async (t) => {
    const { quick, blocker, submit, startWorker, starts, allOnce, unblock } = setUp(t, "hung");
    const worker = await startWorker(8, undefined, "10s");
    const instance = instanceIn(worker.output);
    const [blocked] = await submit([blocker()]);
    await eventually(() => starts().length);
    const tasks = [...(await submit(quick(3))), ...(await submit(quick(3), true))]; // The main thread's fetch is waiting.

    const reason = `the event loop has been blocked for over 10s; running handlers: computing (${blocked?.id})`;
    await eventually(() => worker.output.includes(reason));
    await eventually(async () => (await listing(instance))[1] === reason);
    assert.deepEqual(await listing(instance), ["busy", reason]);
    tasks.push(...(await submit(quick(1))));
    for (const task of tasks) await eventually(async () => (await task.status()).state === "waiting");
    await eventually(async () => (await mw(["explain", tasks[0]?.id ?? ""])).includes("its event loop is blocked"));

    unblock();
    assert.deepEqual(await resultsOf(tasks), Array(7).fill({ pid: worker.child.pid, attempt: 1 }));
    await worker.logged(/the event loop was blocked for \d+s; running handlers: computing/);
    assert.equal((await listing(instance))[1], undefined);
    assert.deepEqual(starts(), allOnce());
  });

  test("logs nothing about a block that is shorter than the lease", async (t) => {
    const worker = await setUp(t, "short").startWorker(1);
    const runFor = async (ms: number) => (await cluster.client.submit(blocking, ms, { queue: "short" })).result();
    const known = worker.output.length;
    await runFor(5500);
    await runFor(0);
    assert.equal(worker.output.slice(known), "");
  });

  test("runs other jobs beside a handler that blocks in every turn", async (t) => {
    const { quick, submit, submitChunks, startWorker, unblock } = setUp(t, "chunks");
    let isAnnounced = false;
    const worker = await startWorker(8, (_, body) => void (isAnnounced ||= body.includes('"blocked":')));
    const chunks = await submitChunks(1400);
    await eventually(() => isAnnounced);
    const tasks = await submit(quick(1));
    await eventually(async () => (await tasks[0]?.status())?.state === "done");
    assert.deepEqual(await resultsOf(tasks), [{ pid: worker.child.pid, attempt: 1 }]);
    unblock();
    await chunks.result();
  });

  test("announces the hang of a handler that has blocked before", async (t) => {
    const { submitChunks, startWorker, unblock } = setUp(t, "relapse");
    const changes = [false];
    await startWorker(8, (path, body) => {
      const isBlocked = body.includes('"blocked":');
      if (path.endsWith("/heartbeat") && isBlocked !== changes.at(-1)) changes.push(isBlocked);
      return undefined;
    });
    const firstGate = join(scratch, "relapse.first");
    const chunks = await submitChunks(600_000, firstGate);
    await eventually(() => changes.length === 2);
    writeFileSync(firstGate, "");
    await eventually(() => changes.length === 4);
    unblock();
    await chunks.result();
  });

  test("starts no job whose return is unacknowledged", async (t) => {
    const { quick, blocker, submit, startWorker, starts, allOnce, unblock } = setUp(t, "unacknowledged");
    let refusals = 0;
    let isRefusing = true;
    const worker = await startWorker(8, (_, body) => {
      if (!isRefusing || !body.includes('"returned"')) return undefined;
      refusals++;
      return "unavailable";
    });
    const tasks = await submit([blocker(), ...quick(4)]);
    const blocked = tasks.splice(0, 1);
    await eventually(() => refusals);
    unblock();
    await resultsOf(blocked);
    const seen = refusals;
    await eventually(() => refusals > seen + 2);
    assert.deepEqual(starts(), [0]);

    isRefusing = false;
    assert.deepEqual(await resultsOf(tasks), Array(4).fill({ pid: worker.child.pid, attempt: 1 }));
    assert.deepEqual(starts(), allOnce());
  });
});
