// The tasks of the tests that need a worker process.
import { appendFileSync, existsSync } from "node:fs";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { defineTask } from "mwqueue";

/** Appends a line to a file. All processes share the monotonic clock. */
function note(file: string, event: string): void {
  appendFileSync(file, `${event} ${process.pid} ${process.hrtime.bigint()}\n`);
}

/** Waits until the test creates a file. */
async function pass(gate: string, signal?: AbortSignal): Promise<void> {
  while (!existsSync(gate)) await sleep(20, undefined, { signal });
}

export const traced = defineTask("traced", {}, async ({ n, file, gate }: { n: number; file: string; gate?: string }) => {
  note(file, `${n} start`);
  await (gate ? pass(gate) : sleep(5));
  note(file, `${n} end`);
  return n * n;
});

export const blocking = defineTask("blocking", {}, (milliseconds: number, job) => {
  job.progress(0.5, "blocking");
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
  return job.attempt;
});

/** Notes its start. With a gate, it blocks the event loop until the test creates that file. */
export const computing = defineTask("computing", {}, ({ n, file, gate }: { n: number; file: string; gate?: string }, job) => {
  note(file, String(n));
  while (gate && !existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  return { pid: process.pid, attempt: job.attempt };
});

/** Blocks the event loop in every turn, for `ms` or until the test creates the next gate. It ends after the last gate. */
export const chunking = defineTask("chunking", {}, async ({ ms, gates }: { ms: number; gates: string[] }) => {
  for (const gate of gates) {
    while (!existsSync(gate)) {
      await nextTurn();
      const end = performance.now() + ms;
      while (performance.now() < end && !existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    }
  }
});

/** Waits at a gate, and ignores its signal. */
export const stubborn = defineTask("stubborn", {}, async (gate: string, job) => {
  job.progress(0);
  await pass(gate);
  return process.pid;
});

/** Waits at a gate, or until its signal aborts. */
export const patient = defineTask("patient", {}, async (gate: string, job) => {
  job.progress(0);
  await pass(gate, job.signal);
  return job.attempt;
});

/** Leaves a rejection unhandled, and waits at a gate. */
export const careless = defineTask("careless", {}, async (gate: string, job) => {
  void Promise.reject(new Error("analytics is down"));
  await pass(gate);
  return job.attempt;
});
