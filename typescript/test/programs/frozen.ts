// The function of TestLongFrozenWorkers. internal/testing/clustertest/frozen_workers_linux_test.go describes it.
import { appendFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { defineTask } from "mwqueue";

export const frozen = defineTask("frozen", { durable: true }, async ({ n }: { n: number }, job) => {
  const record = (event: string, step: string): void => {
    const line = [process.env.FROZEN_WORKER, n, job.fence, event, step].join(" ");
    appendFileSync(process.env.FROZEN_TRACE ?? "", `${line.padEnd(63)}\n`);
  };
  const fence = String(job.fence);
  const steps: Record<string, string> = {};
  let outside = "";
  for (const step of ["a", "b", "c"]) {
    const text = n % 2 === 0 ? step : fence;
    job.emit(text);
    outside += text;
    await delay(30);
    record("call", step);
    steps[step] = await job.step(step, async () => {
      record("run", step);
      job.emit(step);
      await delay(5);
      job.emit(fence);
      return step + fence;
    });
    record("stored", step);
  }
  return { ...steps, "": outside };
});
