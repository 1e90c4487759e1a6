import { defineTask } from "mwqueue";
import { perform, service } from "./services.js";

export const ship = defineTask("ship", {}, (item: string, job) => service.call(`ship ${item}`, job.idempotencyKey));

/** A saga with children: if a shipment fails, the successful shipments are recalled. */
export const delivery = defineTask("delivery", { durable: true }, async (items: string[], job) => {
  // Promise.all would reject at the first failure, while other children are still running.
  const outcomes = await Promise.allSettled(items.map(async (item) => {
    const child = await job.submit(`ship ${item}`, ship, item, { queue: job.queue });
    await child.result();
  }));
  const failure = outcomes.find((outcome) => outcome.status === "rejected");
  if (!failure) return;
  const shipped = items.filter((_, i) => outcomes[i]?.status === "fulfilled");
  for (const item of shipped) await perform(job, `recall ${item}`);
  throw failure.reason;
});
