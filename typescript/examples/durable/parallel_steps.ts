import { defineTask } from "mwqueue";
import { perform } from "./services.js";

/** Books the parts of a trip in parallel. */
export const trip = defineTask("trip", { durable: true }, async (parts: string[], job) => {
  await Promise.all(parts.map((part) => perform(job, `book ${part}`)));
  await perform(job, "confirm");
});
