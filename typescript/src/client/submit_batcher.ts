import { randomUUID } from "node:crypto";
import { ApiError, UnavailableError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { onAbort } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { toError } from "../values/thrown.js";
import { type Order, orderOf, Overtaken } from "./submit_order.js";

const maxTasks = 1000;
const maxBatchLength = 4 << 20;
const maxRequestBytes = 64 << 20;
const maxInFlight = 8;
const patienceMs = 1000; // how long a request delays unrelated submits

/** The call that a submit belongs to. */
export interface Origin {
  /** Makes the submit safe to repeat much later. */
  replayKey?: string;
  /** The submits of one series stay in order. */
  series?: symbol;
}

interface Submission extends Order {
  body: string;
  /** The task's own key ends too early to protect the bisection of a batch, or a replay. */
  isAlone: boolean;
  replayKey: string | undefined;
  /** Counts the batcher's submissions. */
  number: number;
  signal: AbortSignal | undefined;
  resolve: (ref: wire.OpsRef) => void;
  reject: (error: unknown) => void;
}

/**
 * Submits tasks exactly once. The tasks that arrive while a request is in flight form the next batch.
 * That batch overtakes a slow request, without the tasks that must follow that request.
 */
export class SubmitBatcher {
  #queue: Submission[] = [];
  readonly #inFlight = new Set<Submission[]>();
  #isSending = false;
  #submitted = 0;

  constructor(private readonly transport: Transport) {}

  /** Returns the task's reference once it is stored. */
  submit(request: wire.TaskRequest, signal: AbortSignal | undefined, { replayKey, series }: Origin): Promise<wire.OpsRef> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const key = replayKey ?? randomUUID();
      const body = JSON.stringify(request.key || request.unique ? request : { ...request, key });
      if (body.length > maxBatchLength && Buffer.byteLength(body) > maxRequestBytes) {
        throw new RangeError("the arguments exceed the limit of 64 MiB; pass their location instead");
      }
      const forget = onAbort(signal, () => reject(signal?.reason as Error));
      const isAlone = Boolean(request.unique || (replayKey && request["key-for"]));
      const { keys, followsAll } = orderOf(request, series);
      this.#queue.push({
        body,
        keys,
        followsAll,
        isAlone,
        replayKey: isAlone ? replayKey : undefined,
        number: this.#submitted++,
        signal,
        resolve(ref) {
          forget();
          resolve(ref);
        },
        reject(error) {
          forget();
          reject(toError(error));
        },
      });
      if (!this.#isSending) void this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#queue.length > 0 && this.#inFlight.size < maxInFlight) {
      await new Promise((resolve) => process.nextTick(resolve)); // Concurrent callers join the batch.
      const batch = this.#takeBatch();
      if (batch.length === 0) break;
      await new Promise<void>((proceed) => void this.#sendBatch(batch, proceed));
    }
    this.#isSending = false;
  }

  /** Calls `proceed` when the batch has been sent, or is slow. */
  async #sendBatch(batch: Submission[], proceed: () => void): Promise<void> {
    const timer = setTimeout(proceed, patienceMs);
    this.#inFlight.add(batch);
    await this.#send(batch);
    this.#inFlight.delete(batch);
    clearTimeout(timer);
    proceed();
    if (!this.#isSending) void this.#sendAll();
  }

  #takeBatch(): Submission[] {
    const overtaken = new Overtaken([...this.#inFlight].flat());
    const batch: Submission[] = [];
    const skipped: Submission[] = [];
    let length = 0;
    for (const submission of this.#queue) {
      if (overtaken.blocks(submission)) {
        overtaken.add(submission);
        skipped.push(submission);
        continue;
      }
      length += submission.body.length;
      if (batch.length > 0 && (submission.isAlone || length > maxBatchLength)) break;
      batch.push(submission);
      if (submission.isAlone || batch.length === maxTasks) break;
    }
    this.#queue.splice(0, skipped.length + batch.length);
    if (skipped.length > 0) this.#queue = skipped.concat(this.#queue);
    return batch;
  }

  async #send(candidates: Submission[]): Promise<void> {
    const batch = candidates.filter(({ signal }) => !signal?.aborted);
    if (batch.length === 0) return;
    const submittedEarlier = this.#submitted;
    try {
      const { tasks } = await this.#post(batch);
      batch.forEach((submission, i) => submission.resolve(tasks?.[i] as wire.OpsRef));
    } catch (error) {
      if (error instanceof ApiError && error.status !== 401 && batch.length > 1) {
        // Bisect, so that only the invalid task fails. The keys prevent duplicates.
        await this.#send(batch.slice(0, batch.length >> 1));
        await this.#send(batch.slice(batch.length >> 1));
        return;
      }
      const failed = error instanceof UnavailableError ? batch.concat(this.#takeBefore(submittedEarlier)) : batch;
      for (const submission of failed) submission.reject(error);
    }
  }

  /** Removes the queued tasks that have waited through a whole outage. Later tasks get their own retries. */
  #takeBefore(end: number): Submission[] {
    return this.#queue.splice(0, this.#queue.filter(({ number }) => number < end).length);
  }

  /** Posts a batch until it is stored, or until all of its callers have aborted. */
  async #post(batch: Submission[]): Promise<wire.Submitted> {
    const abandoned = batch.every(({ signal }) => signal) ? new AbortController() : undefined;
    let callers = batch.length;
    const leave = (): void => {
      callers--;
      if (callers === 0) abandoned?.abort();
    };
    const subscriptions = batch.map(({ signal }) => onAbort(signal, () => leave()));
    try {
      const body = `[${batch.map((submission) => submission.body).join()}]`;
      const keys = { idempotencyKey: batch[0]?.replayKey, isKeyedForOlderMasters: batch[0]?.isAlone };
      return await this.transport.json({ method: "POST", path: "/tasks", body, ...keys, signal: abandoned?.signal });
    } finally {
      for (const forget of subscriptions) forget();
    }
  }
}
