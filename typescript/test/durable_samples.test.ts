// The samples have the same expectations as their Go and Python versions, but their workers are killed between steps.
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test, type TestContext } from "node:test";
import type { TaskHandle } from "mwqueue";
import { approval } from "../examples/durable/approval.js";
import { delivery } from "../examples/durable/child_saga.js";
import { rental } from "../examples/durable/cleanup.js";
import { review } from "../examples/durable/either_message.js";
import { account } from "../examples/durable/entity.js";
import { report } from "../examples/durable/fan_out.js";
import { trip } from "../examples/durable/parallel_steps.js";
import { order } from "../examples/durable/saga.js";
import { subscription } from "../examples/durable/subscription.js";
import { cluster, expireLease } from "./support/dev_cluster.js";
import { Daemon, eventually, instanceIn, linesOf, scratch } from "./support/processes.js";

/** Keeps a worker running for a queue. */
function supervise(t: TestContext, queue: string) {
  const log = join(scratch, queue);
  const worker = Daemon.worker("durable_samples.js", [`--queue=${queue}`], { ...cluster.env, SERVICE_LOG: log });
  let isOver = false;
  let kills = 0;
  const restarting = (async () => {
    for (await worker.exited; !isOver; await worker.exited) {
      kills++;
      await expireLease(instanceIn(worker.output));
      if (!isOver) worker.start();
    }
  })();
  t.after(async () => {
    isOver = true;
    await Promise.all([worker.kill(), restarting]);
  });
  return {
    options: { queue },
    requests: () => linesOf(log).map((line) => line.slice(37)),
    kills: () => kills,
    async killWhenSuspended(task: TaskHandle): Promise<void> {
      await eventually(async () => (await task.status()).attempts > 0);
      await worker.kill();
    },
  };
}

describe("the durable samples", { concurrency: 3 }, () => {
  test("saga", async (t) => {
    const { options, requests, kills } = supervise(t, "saga");
    await (await cluster.client.submit(order, "book", options)).result();
    assert.deepEqual(requests(), ["reserve book", "charge book", "ship book"]);
    assert.equal(kills(), 2);
  });

  test("saga with compensation", async (t) => {
    const { options, requests } = supervise(t, "compensation");
    await assert.rejects((await cluster.client.submit(order, "anvil", options)).result(), /the service is down/);
    assert.deepEqual(requests(), ["reserve anvil", "charge anvil", "refund anvil", "release anvil"]);
  });

  test("saga with children", async (t) => {
    const { options, requests } = supervise(t, "children");
    await assert.rejects((await cluster.client.submit(delivery, ["anvil", "book"], options)).result(), /the service is down/);
    assert.deepEqual(requests(), ["ship book", "recall book"]);
  });

  test("subscription", async (t) => {
    const { options, requests } = supervise(t, "subscription");
    const task = await cluster.client.submit(subscription, "ann", options);
    await cluster.skipSleep(task);
    await cluster.skipSleep(task);
    await task.send("quit");
    await task.result();
    assert.deepEqual(requests(), [1, 2, 3].map((month) => `bill ann for month ${month}`));
  });

  test("approval", async (t) => {
    const { options, requests } = supervise(t, "approval");
    const task = await cluster.client.submit(approval, "leave", options);
    await cluster.skipSleep(task);
    await cluster.skipSleep(task);
    await task.send("approved", "bob");
    assert.equal(await task.result(), "bob");
    assert.deepEqual(requests(), ["reminder 1 about leave", "reminder 2 about leave"]);
  });

  test("parallel steps", async (t) => {
    const { options, requests, kills } = supervise(t, "trip");
    await (await cluster.client.submit(trip, ["flight", "hotel"], options)).result();
    assert.deepEqual([...requests().slice(0, 2).sort(), ...requests().slice(2)], ["book flight", "book hotel", "confirm"]);
    assert.equal(kills(), 1);
  });

  test("fan-out", async (t) => {
    const parents = supervise(t, "report");
    const task = await cluster.client.submit(report, ["a b", "c", "a b"], parents.options);
    await parents.killWhenSuspended(task);
    supervise(t, "default");
    assert.equal(await task.result(), 5);
  });

  test("either message", async (t) => {
    const worker = supervise(t, "review");
    for (const [topic, result] of Object.entries({ approve: "approved by eve", reject: "rejected by eve", other: "expired" })) {
      const task = await cluster.client.submit(review, undefined, worker.options);
      await worker.killWhenSuspended(task);
      await task.send(topic, "eve");
      if (topic === "other") await cluster.skipSleep(task);
      assert.equal(await task.result(), result);
    }
  });

  test("entity", async (t) => {
    const worker = supervise(t, "account");
    const task = await cluster.client.submit(account, 1000, worker.options);
    await task.send("deposit", 1);
    await worker.killWhenSuspended(task);
    await Promise.all(Array.from({ length: 209 }, () => task.send("deposit", 1)));
    await eventually(async () => (await task.publishedState<{ balance: number }>())?.balance === 1210);
    await task.send("close");
    assert.equal(await task.result(), 1210);
  });

  test("cleanup", async (t) => {
    const { options, requests } = supervise(t, "rental");
    const task = await cluster.client.submit(rental, "db1", options);
    await eventually(async () => (await task.status()).attempts > 0);
    await task.cancel();
    await assert.rejects(task.result(), { state: "cancelled" });
    assert.deepEqual(requests(), ["create db1", "delete db1"]);
  });
});
