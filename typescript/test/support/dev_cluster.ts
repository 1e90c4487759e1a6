import { after, before, type TestContext } from "node:test";
import type { AnyTask, Worker, WorkerOptions } from "mwqueue";
import { DevCluster } from "mwqueue/testing";
import { expire, mwBinary, quiet, run } from "./processes.js";

/** The cluster that the tests of one file share. */
export let cluster: DevCluster;

before(async () => {
  cluster = await DevCluster.start();
});
after(() => cluster.stop());

/** Runs a worker until the test ends. */
export function serve(t: TestContext, tasks: AnyTask[], options: WorkerOptions = {}): Worker {
  const worker = cluster.startWorker(tasks, { logger: quiet, ...options });
  t.after(() => worker.close());
  return worker;
}

export function mw(args: string[], input = ""): Promise<string> {
  return run(mwBinary, args, cluster.env, input);
}

export function expireLease(instance: string): Promise<void> {
  return expire(instance, { url: cluster.env.MW_URL, token: cluster.env.MW_TOKEN });
}

/** Returns a promise and the function that resolves it. */
export function latch<T = void>(): [Promise<T>, (value: T) => void] {
  let open!: (value: T) => void;
  return [new Promise((resolve) => (open = resolve)), open];
}
