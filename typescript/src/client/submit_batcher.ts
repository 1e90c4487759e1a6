import { randomUUID } from "node:crypto";
import { ApiError, UnavailableError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { onAbort } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { toError } from "../values/thrown.js";

const maxTasks = 1000;
const maxBatchLength = 4 << 20;
const maxRequestBytes = 64 << 20;

interface Submission {
  body: string;
  /** The task's own key ends too early to protect the bisection of a batch, or a replay. */
  isAlone: boolean;
  replayKey: string | undefined;
  signal: AbortSignal | undefined;
  resolve: (ref: wire.OpsRef) => void;
  reject: (error: unknown) => void;
}

/** Returns a key with a version 8 UUID; see "Generated keys" in docs/internals/znodes.md. */
function newCallKey(): string {
  const text = randomUUID();
  return `api-${text.slice(0, 14)}8${text.slice(15)}`;
}

/** Submits tasks in order, exactly once. The tasks that arrive while a request is in flight form the next batch. */
export class SubmitBatcher {
  #queue: Submission[] = [];
  #isSending = false;

  constructor(private readonly transport: Transport) {}

  /** Returns the task's reference once it is stored. With `replayKey`, the call is safe to repeat much later. */
  submit(request: wire.TaskRequest, signal: AbortSignal | undefined, replayKey?: string): Promise<wire.OpsRef> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const key = replayKey ?? newCallKey();
      const body = JSON.stringify(request.key || request.unique ? request : { ...request, key });
      if (body.length > maxBatchLength && Buffer.byteLength(body) > maxRequestBytes) {
        throw new RangeError("the arguments exceed the limit of 64 MiB; pass their location instead");
      }
      const forget = onAbort(signal, () => reject(signal?.reason as Error));
      const isAlone = Boolean(request.unique || (replayKey && request["key-for"]));
      this.#queue.push({
        body,
        isAlone,
        replayKey: isAlone ? replayKey : undefined,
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
    while (this.#queue.length > 0) {
      await new Promise((resolve) => process.nextTick(resolve)); // Concurrent callers join the batch.
      const batch = this.#takeBatch();
      const queuedEarlier = this.#queue.length;
      try {
        await this.#send(batch);
      } catch (error) {
        // These queued tasks have waited through the whole outage. Later tasks get their own retries.
        for (const submission of batch.concat(this.#queue.splice(0, queuedEarlier))) submission.reject(error);
      }
    }
    this.#isSending = false;
  }

  #takeBatch(): Submission[] {
    let count = 0;
    let length = 0;
    for (const { body, isAlone } of this.#queue) {
      length += body.length;
      if (count > 0 && (isAlone || length > maxBatchLength)) break;
      count++;
      if (isAlone || count === maxTasks) break;
    }
    return this.#queue.splice(0, count);
  }

  /** Settles the submissions, or throws `UnavailableError`. */
  async #send(candidates: Submission[]): Promise<void> {
    const batch = candidates.filter(({ signal }) => !signal?.aborted);
    if (batch.length === 0) return;
    try {
      const { tasks } = await this.#post(batch);
      batch.forEach((submission, i) => submission.resolve(tasks?.[i] as wire.OpsRef));
    } catch (error) {
      if (error instanceof UnavailableError) throw error;
      if (error instanceof ApiError && error.code !== "unauthenticated" && batch.length > 1) {
        // Bisect, so that only the invalid task fails. The keys prevent duplicates.
        await this.#send(batch.slice(0, batch.length >> 1));
        await this.#send(batch.slice(batch.length >> 1));
        return;
      }
      for (const submission of batch) submission.reject(error);
    }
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
      const request = { method: "POST", path: "/tasks", body, isShared: batch.length > 1 } as const;
      return await this.transport.json({ ...request, idempotencyKey: batch[0]?.replayKey, signal: abandoned?.signal });
    } finally {
      for (const forget of subscriptions) forget();
    }
  }
}
