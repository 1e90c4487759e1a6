import { type Duration, toSeconds } from "./values/durations.js";
import { summarize } from "./values/thrown.js";

/** The address, the token or the CA certificate is missing or invalid. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
}

/** No master has responded. A request that changes something may have had an effect. */
export class UnavailableError extends Error {
  override readonly name = "UnavailableError";
}

/** The master has rejected a request. Test `code`, because the message can change. */
export class ApiError extends Error {
  override readonly name = "ApiError";

  constructor(message: string, readonly code: string, readonly status: number) {
    super(message);
  }
}

/** A task has finished without succeeding. `state` is its final state, such as "failed" or "cancelled". */
export class TaskError extends Error {
  override readonly name = "TaskError";

  constructor(message: string, readonly taskId: string, readonly state: string) {
    super(message);
  }
}

/** Throw this error to fail a task or a step without further retries. */
export class PermanentError extends Error {
  override readonly name: string = "PermanentError";
}

/** Throw this error to run a task or a step again after a delay, even if it has no retries left. */
export class Snooze extends Error {
  override readonly name = "Snooze";
  /** @internal */
  readonly seconds: number;

  constructor(delay: Duration) {
    super(`snoozed for ${delay}`);
    this.seconds = toSeconds(delay, "the delay of a snooze");
  }
}

/** Why the worker has aborted a job's signal. */
export type AbortReason = "timeout" | "expired" | "cancelled" | "lease_lost" | "shutdown";

/** The reason of a job's aborted signal. */
export class JobAbortedError extends Error {
  override readonly name = "JobAbortedError";

  constructor(readonly reason: AbortReason) {
    super(`the job was aborted: ${reason}`);
  }
}

/** A step, a submit or a send of a durable function has failed. `cause` is a copy of the original error. */
export class StepError extends Error {
  override readonly name = "StepError";

  constructor(readonly step: string, override readonly cause: Error, readonly permanent: boolean) {
    super(`the step ${JSON.stringify(step)} failed: ${summarize(cause)}`);
  }
}

/** The task of a durable function was cancelled. The function can catch this error and compensate. */
export class CancelledError extends Error {
  override readonly name = "CancelledError";
}

/** No message has arrived before the timeout of a receive. */
export class ReceiveTimeoutError extends Error {
  override readonly name = "ReceiveTimeoutError";
}

/** @internal Reports whether the master has rejected a request with one of the codes. */
export function hasCode(error: unknown, ...codes: string[]): error is ApiError {
  return error instanceof ApiError && codes.includes(error.code);
}
