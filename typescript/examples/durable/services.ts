// A stand-in for the services that the samples call. It appends each request to the file in SERVICE_LOG.
import { appendFile } from "node:fs/promises";
import type { DurableJob } from "mwqueue";

export const service = {
  /** A real service would ignore a second request with the same idempotency key. */
  async call(request: string, idempotencyKey: string): Promise<void> {
    await appendFile(process.env.SERVICE_LOG ?? "/dev/stdout", `${idempotencyKey} ${request}\n`);
  },
};

/** Makes a request in a step, which is named after the request. */
export function perform(job: Pick<DurableJob, "step">, request: string): Promise<void> {
  return job.step(request, (step) => service.call(request, step.idempotencyKey), { retries: 2, backoff: "100ms..1s" });
}
