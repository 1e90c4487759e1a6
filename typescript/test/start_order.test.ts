// A worker finds a local queue of separate processes, even if that queue starts later.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, defineTask, Worker } from "mwqueue";
import { eventually, quiet, startCluster } from "./support/processes.js";

const repeat = defineTask("repeat", {}, (count: number) => "x".repeat(count));

test("a worker can be closed while it waits for a queue", async () => {
  const worker = new Worker([repeat], { logger: quiet });
  const running = worker.run();
  await worker.close();
  await running;
});

test("a worker waits for a local master", async () => {
  const messages: string[] = [];
  const record = (message: string): void => void messages.push(message);
  const worker = new Worker([repeat], { logger: { ...quiet, info: record, warn: record } });
  const running = worker.run();
  await eventually(() => messages.length > 0);
  const cluster = await startCluster(1);
  try {
    await eventually(() => messages.some((message) => message.includes("ready as")));
    const task = await new Client().submit(repeat, 100_000);
    assert.equal((await task.result()).length, 100_000);
    assert.equal(messages.filter((message) => message.includes("no queue found")).length, 1);
  } finally {
    await worker.close();
    await running;
    await cluster.stop();
  }
});
