import { defineTask } from "mwqueue";

/** Waits up to three days for an approval or a rejection. */
export const review = defineTask("review", { durable: true }, async (_: void, job) => {
  const { winner, message } = await job.select("decision", {
    approved: { topic: "approve" },
    rejected: { topic: "reject" },
    expired: { after: "3d" },
  });
  return winner === "expired" ? winner : `${winner} by ${String(message)}`;
});
