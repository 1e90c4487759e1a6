/** @internal This keeps the declarations independent of Node's types. */
import { AsyncLocalStorage } from "node:async_hooks";
import type * as wire from "../generated/wire.js";

/** What a wait needs from the job whose handler has called it. */
export interface EnclosingJob {
  readonly job: wire.Job;
  readonly signal: AbortSignal;
  readonly hasEnded: boolean;
  /** Lets another job use this job's slot until the promise settles, so that nested tasks cannot deadlock. */
  lendSlot<T>(wait: Promise<T>): Promise<T>;
}

/** @internal */
export const jobStorage = new AsyncLocalStorage<EnclosingJob>();

/** Returns the running job that the caller belongs to, if any. */
export function enclosingJob(): EnclosingJob | undefined {
  const job = jobStorage.getStore();
  return job?.hasEnded ? undefined : job;
}
