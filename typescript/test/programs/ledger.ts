// The handlers of TestLongMetricsEqualLedger, in internal/testing/clustertest/metrics_ledger_test.go.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { defineTask } from "mwqueue";

export const succeed = defineTask("succeed", {}, () => {});

export const fail = defineTask("fail", {}, () => {
  throw new Error("broken");
});

export const flaky = defineTask("flaky", {}, (_: unknown, job) => {
  if (job.attempt === 1) throw new Error("broken");
});

export const block = defineTask("block", {}, async ({ marker }: { marker: string }, job) => {
  writeFileSync(marker, "");
  if (!job.signal.aborted) await once(job.signal, "abort");
});
