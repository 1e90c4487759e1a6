// The worker for the scripted master of the prefetch scenarios.
import { declareTask, defineTask, Worker } from "mwqueue";

const gated = defineTask("gated", {}, async ({ url }: { url: string }, job) => {
  job.progress(0.5, "at the gate");
  const response = await fetch(url, { signal: job.signal });
  if ((await response.text()) !== "wait") return;
  await (await job.client.submit(declareTask<number>("double"), 1, { delay: "1h" })).result();
});

void new Worker([gated], { lease: "1m" }).run();
