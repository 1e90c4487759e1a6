// The TypeScript scenarios of internal/testing/abilities.
// Runs the scenario that the argument names, and prints its observation. Without an argument, lists the scenarios.
import { setTimeout as sleep } from "node:timers/promises";
import { trace } from "@opentelemetry/api";
import { ApiError, beforeSubmit, Client, Outbox, type TaskHandle } from "mwqueue";
import { instrument } from "mwqueue/opentelemetry";
import { tasks } from "./tasks.js";

const client = new Client();

async function resultOf<Result>(submit: Promise<TaskHandle<Result>>): Promise<Result> {
  return (await submit).result();
}

async function poll<T>(read: () => Promise<T | undefined>): Promise<T> {
  for (;;) {
    const value = await read();
    if (value !== undefined) return value;
    await sleep(20);
  }
}

async function rejection(request: Promise<unknown>): Promise<ApiError | undefined> {
  try {
    await request;
    return undefined;
  } catch (error) {
    if (error instanceof ApiError) return error;
    throw error;
  }
}

// The keys of an observation must be in alphabetical order.
const scenarios: Record<string, () => Promise<unknown>> = {
  "Typed tasks and results": () => resultOf(client.submit(tasks.double, 21)),

  "Batches": async () => {
    const handles = await client.submitMany(tasks.double, [1, 2, 3]);
    return Promise.all(handles.map((handle) => handle.result()));
  },

  "Results of dependencies": async () => {
    const doubled = await client.submit(tasks.double, 21);
    const failed = await client.submit(tasks.giveUp, undefined, { name: "failed" });
    return resultOf(client.submit(tasks.readAfter, doubled.id, { afterAny: [doubled, failed] }));
  },

  "Recurring tasks": async () => {
    const order = await client.submit(tasks.order);
    await client.schedules.put("approver", tasks.approve, order.id, { cron: "@every 1s" });
    const result = await order.result();
    await client.schedules.delete("approver");
    return result;
  },

  "Transactional enqueue": async () => {
    const { Pool } = await import("pg");
    const pool = new Pool({ allowExitOnIdle: true });
    const outbox = await Outbox.open(pool);
    const enqueue = async (ending: string): Promise<string> => {
      const tx = await pool.connect();
      await tx.query("BEGIN");
      const key = await outbox.enqueue(tx, tasks.double, 21);
      await tx.query(ending);
      tx.release();
      return key;
    };
    const rolledBack = await enqueue("ROLLBACK");
    const committed = await enqueue("COMMIT");
    const stopping = new AbortController();
    const relay = outbox.relay(client, { signal: stopping.signal });
    const result = await client.task(await outbox.taskId(client, committed)).result();
    const error = await rejection(outbox.taskId(client, rolledBack));
    stopping.abort();
    await relay;
    return { committed: result, rolledBackExists: error?.code !== "no_task" };
  },

  "Idempotency keys": async () => {
    const first = await client.submit(tasks.double, 1, { key: "once" });
    const second = await client.submit(tasks.double, 1, { key: "once" });
    const error = await rejection(client.submit(tasks.double, 2, { key: "once" }));
    return { otherArgumentsRejected: error?.code === "key_used", sameTask: first.id === second.id };
  },

  "Find a task by its key": async () => {
    const submitted = await client.submit(tasks.order, undefined, { key: "order/17" });
    const found = client.task("key=order/17");
    const published = await poll(() => found.publishedState());
    await found.send("approval", "ada");

    const other = await client.submit(tasks.double, 1, { key: "other", delay: "1h" });
    await client.task("key=other").cancel();
    return {
      other: (await other.status()).state,
      published,
      result: await found.result(),
      sameID: (await found.status()).id === submitted.id,
    };
  },

  "List tasks": async () => {
    await resultOf(client.submit(tasks.listed, 1));
    await resultOf(client.submit(tasks.listed, 2));
    await resultOf(client.submit(tasks.double, 3));
    await client.submit(tasks.listed, 4, { delay: "1h" });
    const results: number[] = [];
    for await (const task of client.tasks(tasks.listed, { states: ["done"] })) {
      results.push(await task.result());
    }
    return results.sort();
  },

  "List tasks by label and time": async () => {
    const labels = { tenant: "acme" };
    await client.submit(tasks.listed, 5, { delay: "1h", labels });
    await client.submit(tasks.listed, 6, { delay: "1h", labels: { tenant: "other" } });
    const count = async (period: { since?: string; until?: string }): Promise<number> => {
      const ids: string[] = [];
      for await (const { id } of client.tasks(tasks.listed, { labels, ...period })) ids.push(id);
      return ids.length;
    };
    return { earlier: await count({ until: "1h" }), recent: await count({ since: "1h" }) };
  },

  "Progress and cancellation": async () => {
    const task = await client.submit(tasks.block);
    const progress = await poll(() => task.progress());
    await task.cancel();
    return [progress.fraction, progress.text, (await task.status()).state];
  },

  "Cancel unless running": async () => {
    const running = await client.submit(tasks.block);
    const delayed = await client.submit(tasks.block, undefined, { delay: "1h" });
    await poll(() => running.progress());
    const cancelled = await Promise.all([running, delayed].map((task) => task.cancel({ unlessRunning: true })));
    await running.cancel();
    return cancelled;
  },

  "Cancel a task with its descendants": async () => {
    await client.submit(tasks.block, undefined, { delay: "1h" });
    const task = await client.submit(tasks.supervise);
    const children = await poll(async () => {
      const found = [];
      for await (const child of client.tasks(tasks.block, { parent: task.id })) found.push(child);
      return found.length > 0 ? found : undefined;
    });
    await task.cancel({ tree: true });
    return { child: (await children[0]?.status())?.state, children: children.length, parent: (await task.status()).state };
  },

  "Read a task's logs": async () => {
    const task = await client.submit(tasks.double, 21);
    await task.result();
    return task.logs();
  },

  "Set limits": async () => {
    const error = await rejection(client.setLimit("database", 1));
    await new Client({ token: process.env.ADMIN_TOKEN }).setLimit("database", 1);
    const task = await client.submit(tasks.double, 21, { need: { database: 1 } }); // It can run only if the limit exists.
    return { result: await task.result(), statusForUser: error?.status };
  },

  "Retries": async () => {
    const task = await client.submit(tasks.giveUp);
    await Promise.allSettled([task.result()]);
    const { attempts, state } = await task.status();
    return { attempts, state };
  },

  "Continue a failed task": async () => {
    const [first, second] = [await client.submit(tasks.failOnce), await client.submit(tasks.failOnce)];
    await Promise.allSettled([first.result(), second.result()]);
    return [await resultOf(first.retry()), await resultOf(second.resume())];
  },

  "Start a task over": async () => {
    const task = await client.submit(tasks.failOnce);
    await Promise.allSettled([task.result()]);
    const again = await task.retry({ fromStart: true });
    await Promise.allSettled([again.result()]);
    return (await again.status()).state;
  },

  "Automatic child reuse": () => resultOf(client.submit(tasks.parent)),

  "Durable functions": () => resultOf(client.submit(tasks.nap)),

  "Batches in durable functions": () => resultOf(client.submit(tasks.fanOut, [1, 2, 3])),

  "Named child calls": () => resultOf(client.submit(tasks.namedChild)),

  "Step timeouts": () => resultOf(client.submit(tasks.slowStep)),

  "Messages": async () => {
    const order = await client.submit(tasks.order);
    await order.send("approval", "ada");
    return order.result();
  },

  "Published state": async () => {
    const order = await client.submit(tasks.order);
    const before = await poll(() => order.publishedState());
    await order.send("approval", "ada");
    await order.result();
    return [before, await order.publishedState()];
  },

  "Streams": async () => {
    const handle = await client.submit(tasks.narrate);
    let gap: string | undefined;
    const read = async (after?: string): Promise<string[]> => {
      const lines: string[] = [];
      for await (const item of handle.stream<string>(after)) {
        if (item.gap) gap = item.cursor;
        const step = item.step === undefined ? "" : ` ${item.step}/${item.try}`;
        lines.push(item.gap ? "gap" : `${item.attempt}${step}: ${item.value}`);
      }
      return lines;
    };
    return [...await read(), "after the gap", ...await read(gap)];
  },

  "Handler name in a job": () => resultOf(client.submit(tasks.ownName)),

  "Submit hooks": () => {
    beforeSubmit((pending) => {
      pending.labels.note = `submitting ${pending.handler}`;
    });
    return resultOf(client.submit(tasks.readNote));
  },

  "Middleware": () => resultOf(client.submit(tasks.readTenant, undefined, { labels: { tenant: "acme" } })),

  "OpenTelemetry": async () => {
    const { NodeTracerProvider } = await import("@opentelemetry/sdk-trace-node");
    new NodeTracerProvider().register();
    instrument();
    const request = () => trace.getTracer("shop").startActiveSpan("request", async (span) => {
      const unique = await client.submit(tasks.double, 1, { unique: "traced", delay: "1h" });
      const traceId = await resultOf(client.submit(tasks.traceId));
      span.end();
      return { sameTrace: traceId === span.spanContext().traceId, uniqueId: unique.id };
    });
    const first = await request();
    const second = await request();
    return { sameTrace: second.sameTrace, sameUniqueTask: first.uniqueId === second.uniqueId };
  },

  "Workers that survive a proxy outage": async () => {
    await resultOf(client.submit(tasks.double, 1)); // The worker has registered.
    await fetch(process.env.OUTAGE_URL ?? "");
    return resultOf(client.submit(tasks.double, 21));
  },
};

const ability = process.argv[2];
if (ability === undefined) {
  console.log(Object.keys(scenarios).join("\n"));
} else {
  void scenarios[ability]?.().then((observation) => console.log(JSON.stringify(observation)));
}
