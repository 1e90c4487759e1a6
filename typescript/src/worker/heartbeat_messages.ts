// The main thread and the heartbeat thread exchange these messages and share this state.
import type * as wire from "../generated/wire.js";
import type { Login } from "../http/login.js";
import { now } from "../values/durations.js";

export interface ThreadData {
  login: Login;
  shared: SharedArrayBuffer;
  started: SharedArrayBuffer;
}

export interface JobNews {
  progress?: wire.JobProgress | undefined;
  output?: wire.JobOutput;
}

export type ToThread =
  | { type: "registered"; path: string; ttl: number; sent: number }
  | { type: "status"; draining: boolean; lent: number }
  | { type: "news"; id: string; news: JobNews | undefined }
  | { type: "kill_time"; id: string; task: string; time: number | undefined };

export type FromThread =
  | { type: "started" }
  | { type: "ping" }
  | { type: "unblocked"; warning: string | undefined }
  | { type: "renewed"; state: wire.DrainState }
  | { type: "lost"; rejection?: { message: string; code: string; status: number } };

/** The handlers are aborted after this part of the lease, which leaves them time to return before it expires. */
export const safePart = 0.75;

/**
 * Returns how long the handlers may take to return from a lost lease that has `left` seconds left. If the lease is
 * already over, as after a pause of the process, they still get a moment.
 */
export function killDelay(ttl: number, left: number): number {
  return Math.max(left - ttl * 0.05, Math.min(1, ttl * 0.15));
}

/** The facts that each thread must see even while the main thread is blocked. */
export class SharedState {
  readonly #cells: BigInt64Array;
  readonly #counters: Int32Array;

  constructor(readonly buffer = new SharedArrayBuffer(24)) {
    this.#cells = new BigInt64Array(buffer, 0, 2);
    this.#counters = new Int32Array(buffer, 16, 2);
  }

  /** The number of handlers that have not returned. */
  get running(): number {
    return Number(Atomics.load(this.#cells, 0));
  }

  set running(count: number) {
    Atomics.store(this.#cells, 0, BigInt(count));
  }

  /** Whether a job may start. */
  get isLeaseSafe(): boolean {
    return now() * 1000 < Number(Atomics.load(this.#cells, 1));
  }

  setSafeUntil(time: number): void {
    Atomics.store(this.#cells, 1, BigInt(Math.floor(time * 1000)));
  }

  /** A counter that stands still while the event loop is blocked. */
  get activity(): number {
    return Atomics.load(this.#counters, 0);
  }

  noteActivity(): void {
    Atomics.add(this.#counters, 0, 1);
  }

  /**
   * A counter that advances before and after the heartbeat thread returns the jobs of a blocked event loop.
   * A job may start only in the epoch in which its fetch was sent.
   */
  get epoch(): number {
    return Atomics.load(this.#counters, 1);
  }

  advanceEpoch(): void {
    Atomics.add(this.#counters, 1, 1);
  }
}

/** Reports whether the heartbeat thread returns jobs in an epoch. The main thread must not fetch then. */
export function isReturning(epoch: number): boolean {
  return epoch % 2 === 1;
}
