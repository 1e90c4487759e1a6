// The tasks of the TypeScript scenarios.
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { trace } from "@opentelemetry/api";
import { defineTask, PermanentError, Snooze, StepError } from "mwqueue";

/** The worker's middleware sets the tenant. */
export const tenant = new AsyncLocalStorage<string | undefined>();

let slowStepRuns = 0;

export const tasks = {
  double: defineTask("double", {}, (n: number, job) => {
    job.log("doubling", n);
    return 2 * n;
  }),

  listed: defineTask("listed", {}, (n: number) => 2 * n),

  readAfter: defineTask("read_after", {}, (id: string, job) => {
    return { double: job.after[id], failed: job.resultOf("failed") ?? null };
  }),

  block: defineTask("block", {}, async (_: void, job) => {
    job.progress(0.5, "halfway");
    await once(job.signal, "abort");
  }),

  giveUp: defineTask("give_up", { retries: 5, backoff: "1ms" }, (_: void, job): void => {
    throw job.attempt < 3 ? new Error("try again") : new PermanentError("give up");
  }),

  approve: defineTask("approve", {}, async (id: string, job) => {
    await job.client.task(id).send("approval", "the schedule", { key: "once" });
  }),

  parent: defineTask("parent", { retries: 1, backoff: "1ms" }, async (_: void, job): Promise<{ afterFailure: boolean }> => {
    const usual = await job.client.submit(tasks.double, 1);
    const marker = await job.client.submit(tasks.double, 3, { key: "end-of-first-attempt" });
    if (job.attempt === 1) throw new Snooze("1ms");
    if (job.attempt === 2) throw usual.id < marker.id ? new Error("try again") : new PermanentError("the child is new");
    return { afterFailure: usual.id < marker.id };
  }),

  order: defineTask("order", { durable: true }, async (_: void, job) => {
    await job.publishState("pending");
    const approver = await job.receive<string>("approval");
    await job.publishState("approved");
    return `approved by ${approver}`;
  }),

  nap: defineTask("nap", { durable: true }, async (_: void, job) => {
    const began = await job.step("time", () => Date.now());
    await job.sleep("nap", "1s");
    return { sleptSinceStep: Date.now() - began > 900 };
  }),

  /** Emits items before, inside and after a step, and is then replayed. */
  narrate: defineTask("narrate", { durable: true }, async (_: void, job) => {
    job.emit("question");
    await job.step("answer", () => job.emit("token"));
    job.emit("x".repeat(64 << 10));
    job.emit("snoozing");
    if (job.attempt === 1) throw new Snooze("1ms");
    job.emit("end");
  }),

  fanOut: defineTask("fan_out", { durable: true }, async (numbers: number[], job): Promise<number[]> => {
    const children = await job.submitMany("numbers", tasks.double, numbers);
    return Promise.all(children.map((child) => child.result()));
  }),

  namedChild: defineTask("named_child", { durable: true }, async (_: void, job): Promise<number> => {
    const child = await job.submit("child", tasks.double, job.attempt);
    await job.sleep("replay", "1s");
    return child.result();
  }),

  supervise: defineTask("supervise", { durable: true }, async (_: void, job): Promise<void> => {
    const children = await job.submitMany("child", tasks.block, [undefined]);
    await Promise.all(children.map((child) => child.result()));
  }),

  /** Succeeds only with the journal of an earlier task. */
  failOnce: defineTask("fail_once", { durable: true }, async (_: void, job) => {
    if (await job.step("id", () => job.taskId) === job.taskId) throw new Error("resume this task");
    return "reused the step";
  }),

  /** Reports what a replay receives from a step that has timed out. */
  slowStep: defineTask("slow_step", { durable: true }, async (_: void, job) => {
    let cause = "none";
    try {
      await job.step("slow", async ({ signal }) => {
        slowStepRuns++;
        await once(signal, "abort");
        signal.throwIfAborted();
      }, { timeout: "50ms" });
    } catch (error) {
      if (!(error instanceof StepError)) throw error;
      cause = error.cause.name;
      await job.step("compensate", () => undefined);
    }
    if (job.attempt === 1) throw new Snooze("1ms");
    return { cause, stepRuns: slowStepRuns };
  }),

  ownName: defineTask("own_name", {}, (_: void, job) => job.handler),
  readNote: defineTask("read_note", {}, (_: void, job) => job.labels.note),
  readTenant: defineTask("read_tenant", {}, () => tenant.getStore()),
  traceId: defineTask("trace_id", {}, () => trace.getActiveSpan()?.spanContext().traceId),
};
