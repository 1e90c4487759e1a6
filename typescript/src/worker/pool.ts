import { AsyncResource } from "node:async_hooks";
import { setImmediate as nextTurn } from "node:timers/promises";
import { callbackify } from "node:util";
import type { AbortReason } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { now } from "../values/durations.js";
import { Attempt, type AttemptHost } from "./attempt.js";

const maxQueueSeconds = 1; // After this time, another worker may be faster.
const maxLoansPerSlot = 16; // the master's limit
const maxBusySeconds = 0.02; // Jobs start back to back for this long without a turn of the event loop.

/** Calls a function when all microtasks have run. It uses Node's own `process.nextTick`, whereas Jest can fake this module's. */
const afterMicrotasks = callbackify(() => Promise.resolve());

interface QueuedJob {
  job: wire.Job;
  received: number;
  epoch: number;
}

export interface PoolListener {
  onReport(report: wire.JobReport): void;
  onLending(): void;
}

/** Starts the delivered jobs in order, as slots become free. */
export class Pool {
  /** The number of slots whose jobs are waiting for other tasks. */
  lent = 0;
  readonly #queued = new Map<string, QueuedJob>();
  /** The jobs that have slots. They all start before the event loop continues. */
  readonly #starting: QueuedJob[] = [];
  #isStarting = false;
  #lastTurn = 0;
  #isYielding = false;
  readonly #running = new Map<string, Attempt>();
  readonly #workerContext = new AsyncResource("mwqueue.Worker");
  #used = 0; // slots
  #returnTimer: NodeJS.Timeout | undefined;

  constructor(private readonly host: AttemptHost, private readonly listener: PoolListener) {}

  get isIdle(): boolean {
    return this.#running.size === 0 && this.#starting.length === 0;
  }

  get hasBacklog(): boolean {
    return this.#queued.size > 0;
  }

  /** Whether jobs are running, but all of them are waiting for other tasks. */
  get onlyWaits(): boolean {
    return this.lent > 0 && this.lent === this.#used;
  }

  /** Queues the jobs of a fetch that was sent in the given epoch. */
  add(jobs: wire.Job[], epoch: number): void {
    const received = now();
    this.#lastTurn = received;
    for (const job of jobs) this.#queued.set(job.id, { job, received, epoch });
    this.#startJobs();
    if (this.hasBacklog) this.#returnTimer ??= setInterval(() => this.returnQueued(maxQueueSeconds), 250);
  }

  /** Aborts a running job, or returns a queued job. */
  stop(id: string, reason: AbortReason): void {
    if (this.#queued.delete(id)) this.listener.onReport({ id, outcome: "returned" });
    this.#running.get(id)?.abort(reason);
  }

  stopAll(reason: AbortReason): void {
    this.returnQueued(0);
    for (const attempt of this.#running.values()) attempt.abort(reason);
  }

  /** Returns the jobs to the master that have waited for a slot for at least this many seconds. */
  returnQueued(seconds: number): void {
    for (const [id, { received }] of this.#queued) {
      if (now() - received < seconds) return;
      this.#queued.delete(id);
      this.listener.onReport({ id, outcome: "returned" });
    }
    clearInterval(this.#returnTimer);
    this.#returnTimer = undefined;
  }

  #startJobs(): void {
    const { settings, heartbeats } = this.host;
    for (const [id, queued] of this.#queued) {
      const { job, received } = queued;
      const busy = this.#used - this.lent;
      if ((busy > 0 && busy + slotsOf(job) > settings.slots) || !heartbeats.shared.isLeaseSafe) break;
      if (now() - this.#lastTurn > maxBusySeconds) {
        if (!this.#isYielding) void this.#startJobsAfterEvents();
        break;
      }
      this.#queued.delete(id);
      // A handler that blocks the event loop also blocks the return timer.
      if (now() - received >= maxQueueSeconds) {
        this.listener.onReport({ id, outcome: "returned" });
        continue;
      }
      this.#used += slotsOf(job);
      this.#starting.push(queued);
    }
    if (!this.#isStarting) this.#startNext();
  }

  /** Lets the event loop deliver the cancellations and signals that have arrived while a handler was computing. */
  async #startJobsAfterEvents(): Promise<void> {
    this.#isYielding = true;
    await nextTurn();
    await nextTurn(); // The first turn can end without polling for I/O.
    this.#isYielding = false;
    this.#lastTurn = now();
    this.#startJobs();
  }

  /**
   * Starts one job, and the next when all microtasks have run. A handler is called from a microtask, and if it blocks the
   * event loop, the jobs behind it must not count as started.
   */
  #startNext(): void {
    const next = this.#starting.shift();
    this.#isStarting = next !== undefined;
    if (!next) return;
    const { job, received, epoch } = next;
    const { shared, startedJobs } = this.host.heartbeats;
    // NB: Age is no reason to return a job that has a slot, because the master would pause this worker.
    const hasExpired = now() - received >= (job.expires_in ?? Infinity); // The master records the expiry of a returned job.
    if (!hasExpired && shared.isLeaseSafe && startedJobs.add(job, epoch)) {
      this.#inNewContext(() => void this.#run(job, received));
    } else {
      this.#used -= slotsOf(job);
      this.listener.onReport({ id: job.id, outcome: "returned" });
    }
    afterMicrotasks(() => {
      this.#isStarting = false;
      this.#startJobs();
    });
  }

  /** Calls a function in a copy of the worker's async context, which `AsyncLocalStorage.enterWith` can then change. */
  #inNewContext(start: () => void): void {
    this.#workerContext.runInAsyncScope(() => new AsyncResource("mwqueue.Job").runInAsyncScope(start));
  }

  async #run(job: wire.Job, received: number): Promise<void> {
    const { shared, startedJobs } = this.host.heartbeats;
    const attempt = new Attempt(job, this.host, () => this.#countLent());
    this.#running.set(job.id, attempt);
    shared.running = this.#running.size;

    const report = await attempt.run(received);

    this.#running.delete(job.id);
    this.#used -= slotsOf(job);
    shared.running = this.#running.size;
    startedJobs.finish(report);
    this.listener.onReport(report);
    if (attempt.isLending) this.#countLent();
    else this.#startJobs();
  }

  #countLent(): void {
    this.lent = [...this.#running.values()].reduce((sum, { isLending, job }) => sum + (isLending ? slotsOf(job) : 0), 0);
    if (this.lent >= maxLoansPerSlot * this.host.settings.slots) this.#returnParents();
    this.listener.onLending();
    this.#startJobs();
  }

  /** Returns the queued jobs that are not children. The master has assigned them before it could apply the limit of loans. */
  #returnParents(): void {
    for (const [id, { job }] of this.#queued) {
      if (job.depth) continue;
      this.#queued.delete(id);
      this.listener.onReport({ id, outcome: "returned" });
    }
  }
}

function slotsOf(job: wire.Job): number {
  return job.cpus ?? 1;
}
