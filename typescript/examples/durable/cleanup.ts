import { defineTask } from "mwqueue";
import { perform } from "./services.js";

/** Provides a server for a week. It deletes the server earlier if the task is cancelled. */
export const rental = defineTask("rental", { durable: true }, async (server: string, job) => {
  try {
    await perform(job, `create ${server}`);
    await job.sleep("lease", "7d");
  } finally { // A suspension does not run this block.
    await perform(job, `delete ${server}`);
  }
});
