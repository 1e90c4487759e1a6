// The idempotency keys with which a job finds its children after a crash or a snooze.
/** @internal This keeps the declarations independent of Node's types. */
import { AsyncLocalStorage } from "node:async_hooks";
import type * as wire from "../generated/wire.js";
import { uuidV5 } from "../values/uuid.js";

/** One try of a step. */
export interface StepTry {
  jobId: string;
  idempotencyKey: string;
  number: number;
  /** The earlier tries, without those that have ended with a snooze. */
  failures: number;
}

/** @internal The try of the step that the caller belongs to. */
export const stepTryStorage = new AsyncLocalStorage<StepTry>();

/** The key of a child, and whether an earlier attempt or try can have used it. */
export interface ChildKey {
  key: string;
  mayExist: boolean;
}

/** Derives the keys of one attempt's children. */
export class ChildKeys {
  readonly #counts = new Map<string, number>(); // by digest and the number of the step's try

  constructor(private readonly job: wire.Job, private readonly isDurable: boolean) {}

  /** Returns a key that is the same until the task or the step fails. Equal requests get different keys. */
  next(request: wire.TaskRequest): ChildKey {
    const { id, attempt, index, replay, idempotency_key: taskKey, generation = 0 } = this.job;
    const enclosing = stepTryStorage.getStore();
    const step = enclosing?.jobId === id ? enclosing : undefined;
    const failures = step?.failures ?? (this.isDurable ? 0 : generation);
    const digest = uuidV5(step?.idempotencyKey ?? taskKey, `${failures}/${JSON.stringify(request)}`);
    const number = step?.number ?? 1;
    const count = this.#counts.get(`${digest}/${number}`) ?? 0;
    this.#counts.set(`${digest}/${number}`, count + 1);
    // An element's attempt number can omit its lost attempts.
    return { key: uuidV5(digest, `${count}`), mayExist: attempt > 1 || index !== undefined || Boolean(replay) || number > 1 };
  }
}

/** Returns the key for the replacement of an unsuccessful child, which keeps its own key. */
export function replacementKey(key: string): string {
  return uuidV5(key, "replacement");
}
