import { defineTask, ReceiveTimeoutError } from "mwqueue";
import { perform } from "./services.js";

/** Returns the name of the person who approves a request. It sends a reminder every day. */
export const approval = defineTask("approval", { durable: true }, async (request: string, job) => {
  for (let day = 1; ; day++) {
    try {
      return await job.receive<string>(`day ${day}`, { topic: "approved", timeout: "1d" });
    } catch (error) {
      if (!(error instanceof ReceiveTimeoutError)) throw error;
    }
    await perform(job, `reminder ${day} about ${request}`);
  }
});
