import { defineTask } from "mwqueue";
import { perform } from "./services.js";

const actions = [["reserve", "release"], ["charge", "refund"], ["ship", "recall"]] as const;

/** A saga: if a step fails, the earlier steps are undone in reverse order. */
export const order = defineTask("order", { durable: true, retries: 3, backoff: "100ms..1s" }, async (item: string, job) => {
  const undo: string[] = [];
  try {
    for (const [action, compensation] of actions) {
      await perform(job, `${action} ${item}`);
      undo.unshift(compensation);
    }
  } catch (error) {
    for (const compensation of undo) await perform(job, `${compensation} ${item}`);
    throw error;
  }
});
