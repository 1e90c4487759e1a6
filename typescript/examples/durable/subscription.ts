import { defineTask } from "mwqueue";
import { perform } from "./services.js";

/** Bills a customer every 30 days for a year, or until a message arrives on the topic "quit". */
export const subscription = defineTask("subscription", { durable: true }, async (customer: string, job) => {
  for (let month = 1; month <= 12; month++) {
    await perform(job, `bill ${customer} for month ${month}`);
    const { winner } = await job.select(`month ${month}`, { quit: { topic: "quit" }, due: { after: "30d" } });
    if (winner === "quit") return;
  }
});
