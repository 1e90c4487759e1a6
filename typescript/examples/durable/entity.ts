import { defineTask } from "mwqueue";

/** A long-lived entity whose argument is its balance. It returns the balance when it is closed. */
export const account = defineTask("account", { durable: true }, async (balance: number, job) => {
  for (let i = 0; i < 100; i++) { // A short journal keeps the replays fast.
    await job.publishState({ balance });
    const { winner, message } = await job.select(`request ${i}`, { deposit: { topic: "deposit" }, close: { topic: "close" } });
    if (winner === "close") return balance;
    balance += Number(message);
  }
  return job.continueAsNew(balance);
});
