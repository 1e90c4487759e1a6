// The tasks of the tests that need a worker process.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { defineTask } from "mwqueue";

/** Appends a line to a file. All processes share the monotonic clock. */
function note(file: string, event: string): void {
  appendFileSync(file, `${event} ${process.pid} ${process.hrtime.bigint()}\n`);
}

export const traced = defineTask("traced", {}, async ({ n, file }: { n: number; file: string }, job) => {
  note(file, `${n} ${job.fence} start`);
  await sleep(5);
  note(file, `${n} ${job.fence} end`);
  return n * n;
});

export const blocking = defineTask("blocking", {}, (milliseconds: number, job) => {
  job.progress(0.5, "blocking");
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
  return job.attempt;
});

/** Its first attempt never returns, and ignores its signal. */
export const stubborn = defineTask("stubborn", {}, async (file: string, job) => {
  do {
    note(file, `${job.attempt}`);
    await sleep(20);
  } while (job.attempt === 1);
});

/** Its first attempt waits for a time, or until its signal aborts. */
export const patient = defineTask("patient", {}, async (milliseconds: number, job) => {
  job.progress(0);
  if (job.attempt === 1) await sleep(milliseconds, undefined, { signal: job.signal });
  return job.attempt;
});
