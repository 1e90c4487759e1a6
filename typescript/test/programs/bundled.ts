// A producer and a worker in one file, for the tests of bundles. It prints what its tasks return.
import { Client, defineTask, StepError, Worker } from "mwqueue";

const double = defineTask("double", {}, (n: number) => n * 2);

const order = defineTask("order", { durable: true }, async (n: number, job) => {
  const failure = await job.step("fail", () => Promise.reject(new Error("declined"))).catch((error: unknown) => error);
  const child = await job.submit("child", double, n);
  return `${failure instanceof StepError && failure.name} ${await child.result()}`;
});

const race = defineTask("race", { durable: true }, (_: void, job) => Promise.race([job.step("only", () => 1)]));

/** Only the heartbeat thread delivers progress. */
const progress = defineTask("progress", {}, async (_: void, job) => {
  job.progress(0.5, "half");
  await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
});

export async function main(): Promise<void> {
  const logger = { info: () => undefined, warn: () => undefined };
  const worker = new Worker([double, order, race, progress], { concurrency: 2, logger });
  const running = worker.run();
  const client = new Client();
  const reporting = await client.submit(progress);
  console.log(await (await client.submit(order, 21)).result());
  console.log(await (await client.submit(race)).result().catch(String));
  let report = await reporting.progress();
  while (!report) report = await reporting.progress();
  console.log(report.text);
  await reporting.cancel();
  await worker.close();
  await running;
}
