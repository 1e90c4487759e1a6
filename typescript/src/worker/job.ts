import type { Client } from "../client/client.js";
import type { JsonOnly } from "../values/json.js";
import type { Attempt } from "./attempt.js";

/** One attempt of a task, as its handler sees it. */
export class Job {
  readonly taskId: string;
  /** The handler's name, as in `defineTask`. */
  readonly handler: string;
  /** The attempt's number, starting at 1. */
  readonly attempt: number;
  /** The same in every attempt of the task. Pass it to the services that the handler calls. */
  readonly idempotencyKey: string;
  /** The fencing token, which grows with every attempt. */
  readonly fence: number;
  readonly queue: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The task's variables. Jobs share a process, so the variables are not in `process.env`. */
  readonly env: Readonly<Record<string, string>>;
  /** The time for which a schedule has submitted the task. */
  readonly scheduledAt: Date | undefined;
  readonly #attempt: Attempt;

  /** @internal */
  constructor(attempt: Attempt) {
    const job = attempt.job;
    this.taskId = job.task;
    this.handler = job.handler;
    this.attempt = job.attempt;
    this.idempotencyKey = job.idempotency_key;
    this.fence = job.fence;
    this.queue = job.queue;
    this.labels = job.labels ?? {};
    this.env = job.env ?? {};
    this.scheduledAt = job.scheduled_at === undefined ? undefined : new Date(job.scheduled_at);
    this.#attempt = attempt;
  }

  /** Whether a failure of this attempt is final, because the task has no retries left. */
  get isLastAttempt(): boolean {
    const { retries = 0, retries_used: used = 0 } = this.#attempt.job;
    return used >= retries;
  }

  /** Aborts when the handler must stop. Its reason is a `JobAbortedError`. */
  get signal(): AbortSignal {
    return this.#attempt.signal;
  }

  /** The values of the task's secrets, by variable. They are masked in logs, and must not occur in a result. */
  get secrets(): Readonly<Record<string, string>> {
    return this.#attempt.job.secrets ?? {};
  }

  /** A client with the rights of the task's owner. The tasks that it submits are children of this task. */
  get client(): Client {
    return this.#attempt.client;
  }

  /**
   * The results of the task's dependencies, by task ID. A dependency that has failed or has returned nothing has
   * `undefined`. A job array has an array of results, in order, with a hole for each element without a result.
   * A result that is not JSON is a string, or a Buffer if it is binary.
   */
  get after(): Readonly<Record<string, unknown>> {
    return this.#attempt.dependencies.all;
  }

  /** Returns one result of `after`, given the dependency's task ID or step name. Throws for any other task. */
  readonly resultOf = <Result = unknown>(dependency: string): Result => {
    return this.#attempt.dependencies.get(dependency) as Result;
  };

  /** Like `resultOf`, for a job array. Returns the results by element number, and omits the elements without one. */
  readonly resultsByIndex = <Result = unknown>(dependency: string): Map<number, Result> => {
    return this.#attempt.dependencies.byIndex(dependency) as Map<number, Result>;
  };

  /** Reports the completed fraction, from 0 to 1. It also works while the handler blocks the event loop. */
  readonly progress = (fraction: number, text = ""): void => {
    this.#attempt.output.setProgress(fraction, text);
  };

  /**
   * Adds a value to the task's stream, which clients read with `handle.stream`. It never waits and never throws.
   * A value that is not plain JSON, or exceeds 64 KiB, becomes a gap.
   */
  readonly emit = <Value>(value: Value & JsonOnly<Value>): void => {
    this.#attempt.emit(value);
  };

  /** Adds a line to the task's output. It formats its arguments as `console.log` does. */
  readonly log = (...values: unknown[]): void => {
    this.#attempt.output.log(values);
  };
}
