import { randomUUID } from "node:crypto";
import { hasCode } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { WaitOptions } from "../http/abort.js";
import type { Request } from "../http/masters.js";
import { decode, encode, type JsonOnly } from "../values/json.js";
import { checkNames } from "../values/options.js";
import { type Connection, taskPath } from "./connection.js";
import { enclosingJob } from "./enclosing_job.js";
import { repair, type RepairFields, repairFields, type RepairOptions } from "./repair.js";
import { type StreamItem, StreamReader } from "./stream_reader.js";
import { resolveRef } from "./task_ids.js";

/** A snapshot of a task. */
export interface TaskStatus {
  /** The task's ID, even if the handle has a key. `status` always sets it, but a test double can omit it. */
  id?: string;
  /** For example "waiting", "running", "done", "failed" or "cancelled". Later versions can add states. */
  state: string;
  finished: boolean;
  /** Whether the task is a durable function that sleeps or waits. Its state is then "waiting". */
  suspended: boolean;
  /** The number of finished attempts. */
  attempts: number;
  submitted: Date;
  /** When the task finished. */
  ended?: Date | undefined;
  /** The task's labels. `status` always sets them, but a test double can omit them. */
  labels?: Record<string, string>;
  /** The error of the last finished attempt. */
  error: string | undefined;
}

/** A running task's last progress report. */
export interface Progress {
  /** From 0 to 1. */
  fraction: number;
  text: string;
}

/** A submitted task. The task does not depend on its handle: store `id`, and pass it to `client.task` later. */
export class TaskHandle<Result = unknown> {
  /** The task's ID, or the "key=K" that was passed to `client.task`. */
  readonly id: string;
  readonly #ref: wire.OpsRef;
  readonly #connect: () => Connection;

  /** @internal */
  constructor(connect: () => Connection, ref: wire.OpsRef) {
    this.id = ref.id;
    this.#ref = ref;
    this.#connect = connect;
  }

  /** Waits for the task, and returns its result. Throws `TaskError` unless the task succeeds. */
  async result(options: WaitOptions = {}): Promise<Result> {
    checkNames(options, ["signal"]);
    const connection = this.#connect();
    const job = enclosingJob();
    const ref = await this.#resolve(options.signal ?? job?.signal);
    if (job?.job.order_key) await connection.checkOrderKey(ref.id, job.job, options.signal ?? job.signal);
    const finished = connection.watcher.wait(ref, options.signal, job?.signal);
    const outcome = await (job ? job.lendSlot(finished) : finished);
    return decode(await connection.resultText(outcome, options.signal), `the result of ${this.id}`) as Result;
  }

  /**
   * Yields the items that the task emits, from the start or after an item's cursor. The iteration ends when the task has
   * finished, in any state. A durable function must read a stream inside a step.
   */
  async *stream<Value = unknown>(after?: string | null, options: WaitOptions = {}): AsyncIterableIterator<StreamItem<Value>> {
    checkNames(options, ["signal"]);
    if (typeof (after ?? "") !== "string") {
      throw new TypeError("stream's first argument must be an item's cursor or undefined; options come second");
    }
    const connection = this.#connect();
    const job = enclosingJob();
    const { id } = await this.#resolve(options.signal ?? job?.signal);
    if (job?.job.order_key) await connection.checkOrderKey(id, job.job, options.signal ?? job.signal);
    const reader = new StreamReader(connection.transport, `${taskPath(id)}/stream`, after ?? "");
    // One loan covers the whole loop, because each loan costs the worker a heartbeat.
    let endLoan = (): void => undefined;
    void job?.lendSlot(new Promise<void>((resolve) => (endLoan = resolve)));
    try {
      yield* reader.items(options.signal, job?.signal) as AsyncIterable<StreamItem<Value>>;
    } finally {
      endLoan();
    }
  }

  /** Returns the task's current state. */
  async status({ signal }: WaitOptions = {}): Promise<TaskStatus> {
    const task = await this.#connect().transport.json<wire.OpsDetails>(await this.#get("", signal));
    const { id, phase: state, suspended = false, attempts, last } = task;
    const times = { submitted: new Date(task.submitted), ended: task.ended === undefined ? undefined : new Date(task.ended) };
    const { labels = {} } = task.spec;
    return { id, state, finished: "ended" in task, suspended, attempts, ...times, labels, error: last?.error };
  }

  /** Returns the last progress report, or undefined if the task is not running or has sent none. */
  async progress({ signal }: WaitOptions = {}): Promise<Progress | undefined> {
    const request = await this.#get("/progress", signal);
    try {
      const { part, text = "" } = await this.#connect().transport.json<wire.TaskProgress>(request);
      return { fraction: part, text };
    } catch (error) {
      if (hasCode(error, "no_progress", "finished", "not_started")) return undefined;
      throw error;
    }
  }

  /** Returns the last attempt's output: `job.log` writes to stdout, and a failure's stack trace is in stderr. */
  async logs({ stream = "stdout", signal }: WaitOptions & { stream?: "stdout" | "stderr" } = {}): Promise<string> {
    const request = await this.#get("/output", signal);
    try {
      return await this.#connect().transport.text({ ...request, path: `${request.path}&stream=${stream}` });
    } catch (error) {
      if (hasCode(error, "not_started")) return "";
      throw error;
    }
  }

  /** Returns the last state that a durable function has published, or undefined. */
  async publishedState<State = unknown>({ signal }: WaitOptions = {}): Promise<State | undefined> {
    const { id } = await this.#resolve(signal);
    const path = `${taskPath(id)}/published-state`;
    const text = await this.#connect().transport.text({ method: "GET", path, signal });
    return (decode(text, `the state of ${this.id}`) as wire.JournalPublishedState).value as State | undefined;
  }

  /**
   * Cancels the task, and waits until it has stopped. Returns false if the task has finished in another state.
   *
   * With `tree`, the task's descendants are cancelled too, including the tasks that they submit in the meantime. The
   * method then returns true when all of them have finished, even if the task itself had already finished.
   *
   * With `unlessRunning`, nothing changes while a worker runs or has prefetched the task or one of its elements, and the
   * result is false. An unfinished workflow throws `ApiError`.
   */
  async cancel(
    options: WaitOptions & { tree?: boolean | undefined; unlessRunning?: boolean | undefined } = {},
  ): Promise<boolean> {
    const { signal, tree = false, unlessRunning = false } = options;
    if (typeof tree !== "boolean") throw new TypeError("tree must be true or false");
    if (typeof unlessRunning !== "boolean") throw new TypeError("unlessRunning must be true or false");
    if (tree && unlessRunning) throw new TypeError("pass unlessRunning or tree, not both");
    const { transport } = this.#connect();
    const ref = await this.#resolve(signal);
    if (tree) {
      const body = JSON.stringify({ ids: [ref.id] });
      const cancelled = transport.stream({ method: "POST", path: "/tasks/cancel-tree", body, signal }, () => undefined);
      await (enclosingJob()?.lendSlot(cancelled) ?? cancelled);
      return true;
    }
    const path = `${taskPath(ref.id)}/cancel-requests`;
    const confirm = async (): Promise<void> => {
      const query = unlessRunning ? "?unless_running=true" : "";
      const request = await transport.json<wire.OpsRef>({ method: "POST", path: path + query, signal });
      // Unlike a single response, a stream can tell a task that stops slowly from a frozen master.
      const follow = { method: "GET", path: `${path}/${request.id}`, signal } as const;
      await transport.stream(follow, () => undefined);
    };
    try {
      await (enclosingJob()?.lendSlot(confirm()) ?? confirm()); // The compensation of a durable function needs a slot.
      return true;
    } catch (error) {
      if (hasCode(error, "running")) return false;
      if (hasCode(error, "finished")) return (await new TaskHandle(this.#connect, ref).status({ signal })).state === "cancelled";
      throw error;
    }
  }

  /** Lets a task start that was submitted with `hold`. */
  async release({ signal }: WaitOptions = {}): Promise<void> {
    const { id } = await this.#resolve(signal);
    await this.#connect().transport.text({ method: "POST", path: `${taskPath(id)}/release`, signal });
  }

  /** Stores a message for the task's `receive` or `select`. Messages with the same topic and key are delivered once. */
  async send<Value>(
    topic: string,
    value?: Value & JsonOnly<Value>,
    options: WaitOptions & { key?: string | undefined } = {},
  ): Promise<void> {
    checkNames(options, ["key", "signal"]);
    const message = { topic, value: encode(value, "message"), key: options.key || randomUUID() };
    await this.#connect().send(this.id, message, options.signal);
  }

  /**
   * Continues a task that did not succeed, and returns the handle of the new run. Completed steps do not run again.
   * Skipped dependents run too, and a step continues its workflow. If the task has succeeded, all of it runs again.
   *
   * Throws `ApiError` with the code "not_finished" while the task or its retry is unfinished, and "succeeded" if that
   * retry has succeeded. The codes "definition_changed" and "cleaned_work" ask for one of the options.
   */
  async retry(options: RepairOptions = {}): Promise<TaskHandle<Result>> {
    return this.#repair({ ...repairFields(options), retry: true }, options.signal);
  }

  /** Like `retry`, but a successful task throws `ApiError` with the code "succeeded" instead of running again. */
  async resume(options: RepairOptions = {}): Promise<TaskHandle<Result>> {
    return this.#repair(repairFields(options), options.signal);
  }

  async #repair(fields: RepairFields, signal: AbortSignal | undefined): Promise<TaskHandle<Result>> {
    const { id } = await this.#resolve(signal);
    return new TaskHandle(this.#connect, await repair(this.#connect().transport, id, fields, signal));
  }

  #resolve(signal: AbortSignal | undefined): Promise<wire.OpsRef> {
    return resolveRef(this.#connect().transport, this.#ref, signal);
  }

  async #get(suffix: string, signal: AbortSignal | undefined): Promise<Request> {
    const { id, stamp = "" } = await this.#resolve(signal);
    return { method: "GET", path: `${taskPath(id)}${suffix}?stamp=${stamp}`, signal };
  }
}
