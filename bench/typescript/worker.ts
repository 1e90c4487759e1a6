// "worker.js mw CONCURRENCY" or "worker.js bullmq CONCURRENCY PORT" runs a task that returns its argument.
const [system, slots, port] = process.argv.slice(2);
const concurrency = Number(slots);

if (system === "mw") {
  const { defineTask, Worker } = await import("mwqueue");
  await new Worker([defineTask("echo", {}, (n: number) => Promise.resolve(n))], { concurrency }).run();
} else {
  const { Worker } = await import("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  await new Worker<{ n: number }>("echo", (job) => Promise.resolve(job.data.n), { connection, concurrency }).waitUntilReady();
  console.log("ready");
}
