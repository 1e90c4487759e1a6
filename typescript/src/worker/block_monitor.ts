// This part of the heartbeat thread detects a blocked event loop. During a block, it keeps new tasks away, sends the
// reports of finished jobs, and returns the jobs that have not started.
import type * as wire from "../generated/wire.js";
import { sleep } from "../http/abort.js";
import type { Request } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import { now } from "../values/durations.js";
import type { FromThread, SharedState } from "./heartbeat_messages.js";
import { readStartedJobs, type StartedJob } from "./started_jobs.js";

const tick = 0.25;
const blockSeconds = 1; // as long as a job may wait for a slot
const pollInterval = 0.01; // during a block, because the worker cannot fetch until the monitor notices its end
const fetchWait = 2; // The master hands back a job that it cannot deliver only if the fetch waits for over a second.
const batchSize = 200;

/** A block, as the heartbeats announce it. */
export interface Block {
  /** Set when the block has outlasted the lease. */
  reason: string | undefined;
  /** Set when a master has accepted the announcement. */
  isKnownToMaster?: boolean;
}

export interface MonitorHost {
  readonly shared: SharedState;
  /** The buffer of `StartedJobs`. */
  readonly started: SharedArrayBuffer;
  readonly transport: Transport;
  /** The path of the worker's instance in the API. */
  readonly path: string;
  /** The lease's duration in seconds. Only a longer block is logged, because a handler may simply be computing. */
  readonly ttl: number;
  post(message: FromThread): void;
  log(message: string): void;
  /** Sets the block for the heartbeats, and sends a heartbeat. */
  announce(block: Block | undefined): void;
}

export class BlockMonitor {
  /** The last announced block, with the IDs of the jobs that had started. */
  #previous = { seconds: 0, ids: new Set<string>() };

  constructor(private readonly host: MonitorHost) {}

  /** Runs until the lease is lost. */
  async run(): Promise<void> {
    const { shared } = this.host;
    while (shared.isLeaseSafe) {
      const { activity } = shared;
      const since = now();
      this.host.post({ type: "ping" }); // A timer on the main thread would stop under a test's fake timers.
      if (await this.#staysSilent(activity)) await this.#handleBlock(activity, since);
    }
  }

  /** Counts ticks instead of reading the clock, so that a pause of the whole process is not a block. */
  async #staysSilent(activity: number): Promise<boolean> {
    const { shared } = this.host;
    for (let silence = 0; silence < blockSeconds; silence += tick) {
      await sleep(tick, undefined);
      if (shared.activity !== activity) return false;
    }
    return true;
  }

  async #handleBlock(activity: number, since: number): Promise<void> {
    const { shared, started, ttl } = this.host;
    const jobs = readStartedJobs(started, shared, activity);
    if (!jobs) return;
    const resumed = new AbortController();
    const tolerance = this.#toleranceFor(jobs);
    let block: Block | undefined;
    let reason: string | undefined;
    let returning: Promise<void> | undefined;
    void this.#sendReports(jobs.flatMap(({ report }) => report ?? []), resumed.signal);
    while (shared.activity === activity && shared.isLeaseSafe) {
      if (!reason && now() - since >= ttl) {
        reason = `the event loop has been blocked for over ${ttl}s; ${describeRunning(jobs)}`;
        this.host.log(reason);
      }
      if (now() - since >= tolerance && (!block || block.reason !== reason)) {
        block = { reason };
        this.host.announce(block);
      }
      // Without the announcement, the master would pause the worker for up to 16 s after the returns.
      if (block?.isKnownToMaster) returning ??= this.#takeOver(jobs, activity, resumed.signal);
      await sleep(pollInterval, undefined);
    }
    const seconds = now() - since;
    resumed.abort();
    await returning;
    if (block) {
      this.#previous = { seconds, ids: new Set(jobs.map(({ id }) => id)) };
      this.host.announce(undefined);
    }
    const warning = reason && `the event loop was blocked for ${Math.round(seconds)}s; ${describeRunning(jobs)}`;
    this.host.post({ type: "unblocked", warning });
  }

  /**
   * Returns the seconds after which a block is announced. A fetch needs several turns of the event loop, so code that blocks
   * in every turn would starve all other jobs if each block caused a takeover. Such code can still hang later.
   */
  #toleranceFor(jobs: StartedJob[]): number {
    const hasNewCause = jobs.some(({ id, isRunning }) => isRunning && !this.#previous.ids.has(id));
    return hasNewCause ? 0 : 2 * this.#previous.seconds;
  }

  /** Returns jobs until the signal aborts. Meanwhile, the main thread can neither fetch nor start a job. */
  async #takeOver(started: StartedJob[], activity: number, signal: AbortSignal): Promise<void> {
    const { shared } = this.host;
    shared.advanceEpoch();
    // NB: A start counts as activity before it checks the epoch. Either that check fails, or this check does.
    if (shared.activity === activity) await this.#returnOtherJobs(started, signal);
    if (shared.isLeaseSafe) shared.advanceEpoch(); // Otherwise a return may be unacknowledged.
  }

  /** The main thread sends these reports again when it resumes, which is safe. */
  async #sendReports(reports: wire.JobReport[], signal: AbortSignal): Promise<void> {
    while (reports.length > 0) {
      await this.#persist("reports", { reports: reports.splice(0, batchSize) }, { signal });
    }
  }

  /**
   * Fetches and returns every job that has not started. The master delivers all jobs that are not listed as held, so
   * this covers the main thread's queue, the response that it has not read, and later assignments.
   */
  async #returnOtherJobs(started: StartedJob[], signal: AbortSignal): Promise<void> {
    const held = new Set(started.map(({ id }) => id));
    const stopping = new Set<string>();
    for (;;) {
      const fetch: wire.Fetch = { held: [...held], stopping: [...stopping], max: batchSize, wait: fetchWait };
      const text = await this.#persist("fetch", fetch, { signal, timeout: fetchWait + 5 });
      if (text === undefined) return;
      const { jobs, stop } = JSON.parse(text) as wire.Fetched;
      for (const { id, reason } of stop ?? []) {
        if (reason === "cancelled") stopping.add(id);
        else held.delete(id);
      }
      const reports = (jobs ?? []).map(({ id }): wire.JobReport => ({ id, outcome: "returned" }));
      // NB: No signal ends this request. Until it is acknowledged, the main thread could receive and start these jobs.
      if (reports.length > 0) await this.#persist("reports", { reports }, { timeout: 5 });
    }
  }

  /** Repeats a request until it succeeds. It returns undefined if the signal aborts or the lease is lost. */
  async #persist(route: string, body: wire.Fetch | wire.Reports, options: Partial<Request>): Promise<string | undefined> {
    const { shared, transport, path } = this.host;
    const request: Request = { method: "POST", path: `${path}/${route}`, body: JSON.stringify(body), ...options };
    for (let failures = 1; shared.isLeaseSafe && !request.signal?.aborted; failures++) {
      try {
        return await transport.once(request);
      } catch {
        await transport.backOff(failures, request.signal).catch(() => undefined); // A rejected worker loses its lease.
      }
    }
    return undefined;
  }
}

/** Names each running handler once, because any of them can be the cause. */
function describeRunning(jobs: StartedJob[]): string {
  const tasksByHandler = new Map<string, string[]>();
  for (const { handler, task, isRunning } of jobs) {
    if (!isRunning) continue;
    const tasks = tasksByHandler.get(handler) ?? [];
    tasks.push(task);
    tasksByHandler.set(handler, tasks);
  }
  const labels = [...tasksByHandler].map(([handler, [first, ...others]]) => {
    return `${handler} (${first}${others.length > 0 ? ` and ${others.length} more` : ""})`;
  });
  return `running handlers: ${labels.join(", ") || "none"}`;
}
