import { setImmediate as nextTurn } from "node:timers/promises";
import { ApiError, hasCode } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { Interrupted } from "../http/masters.js";
import { after, now } from "../values/durations.js";
import { hasRoundedInteger, markRoundedIntegers, roundingMessage } from "../values/json.js";
import { toError } from "../values/thrown.js";
import type { AttemptHost } from "./attempt.js";
import { logAttempt } from "./attempt_log.js";
import { isReturning } from "./heartbeat_messages.js";
import { JournalQueue } from "./journal_queue.js";
import { Pool } from "./pool.js";
import { ReportQueue } from "./report_queue.js";
import { isRejection, persist, wasRefused } from "./retries.js";
import { StreamQueue } from "./stream_queue.js";

const prefetch = 500; // The master decides how many jobs the worker gets beyond its slots.
const fetchWait = 10;
const farewellTimeout = 2;

type LeaseHost = Omit<AttemptHost, "leaseSignal" | "journalQueue" | "streamQueue">;

/** One registration of a worker. It exchanges jobs and reports as docs/reference/remote-workers.md specifies. */
export class Lease {
  readonly #pool: Pool;
  readonly #reports: ReportQueue;
  /** The delivered jobs whose reports are not acknowledged. */
  readonly #held = new Map<string, wire.Job>();
  readonly #stopping = new Set<string>();
  /** Aborts when the lease is drained or lost. */
  readonly #over = new AbortController();
  /** The reports in the current fetch, or undefined between fetches. */
  #inFetch: wire.JobReport[] | undefined;
  #isDraining = false;
  #isLost = false;
  #fatal: Error | undefined;
  #strandedSince: number | undefined;
  #cancelOperatorStop: (() => void) | undefined;
  #finish: () => void = () => undefined;
  #resumeFetching: (() => void) | undefined;

  constructor(private readonly host: LeaseHost, private readonly ttl: number) {
    const transport = host.transport.withCheck(() => this.#check());
    const journalQueue = new JournalQueue(transport, host.path, this.#over.signal);
    const streamQueue = new StreamQueue(transport, host.path, this.#over.signal);
    this.#pool = new Pool({ ...host, transport, leaseSignal: this.#over.signal, journalQueue, streamQueue }, {
      onReport: (report) => this.#report(report),
      onLending: () => host.heartbeats.setStatus(this.#isDraining, this.#pool.lent),
    });
    this.#reports = new ReportQueue(transport, host.path, this.#over.signal, {
      onAcknowledged: (reports) => this.#release(reports),
      onRejected: (report, failure) => {
        const job = this.#held.get(report.id);
        if (job && report.outcome === "done") logAttempt(host.settings.logger, job, failure);
      },
      onStuck: (error) => host.settings.logger.warn(`mwqueue: cannot report a job: ${toError(error).message}; retrying`),
      onError: (error) => this.#lose(error),
    });
  }

  /** Serves until the lease is drained or lost, and all handlers have returned. `sent` is the registration's time. */
  async run(sent: number): Promise<void> {
    const { heartbeats, path, settings, transport } = this.host;
    const finished = new Promise<void>((resolve) => (this.#finish = resolve));
    heartbeats.keep(path, this.ttl, sent, {
      onRenewed: (state) => this.#followOperator(state),
      onUnblocked: (warning) => {
        this.#resumeFetching?.();
        if (warning) settings.logger.warn(`mwqueue: ${warning}`);
      },
      onLost: (error) => this.#lose(error),
    });
    this.#fetchJobs().catch((error: unknown) => this.#lose(error));
    await finished;
    this.#cancelOperatorStop?.();

    // If this request fails, the lease expires by itself.
    const farewell = this.#isLost ? ({ method: "POST", path: `${path}/expire` } as const) : ({ method: "DELETE", path } as const);
    const send = (): Promise<string> => transport.once({ ...farewell, timeout: farewellTimeout });
    await send().catch(send).catch(() => undefined);
    if (this.#fatal) throw this.#fatal;
  }

  /** Accepts no more jobs. */
  drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.host.heartbeats.setStatus(true, this.#pool.lent);
    this.#pool.returnQueued(0);
    for (const report of this.#inFetch ?? []) this.#reports.add(report); // A waiting fetch acknowledges them too late.
    this.#reports.flush();
    this.#finishIfDone();
  }

  /** Aborts the running jobs, which run again elsewhere. */
  interrupt(): void {
    this.#pool.stopAll("shutdown");
  }

  /** Throws if the lease is over. A frozen process continues before the heartbeat thread can report the loss. */
  #check(): void {
    if (this.host.heartbeats.shared.isLeaseSafe) return;
    const error = new ApiError("the worker's lease has expired", "lease_expired", 410);
    this.#lose(error);
    throw error;
  }

  #lose(error: unknown): void {
    if (this.#over.signal.aborted) return;
    this.#isLost = true;
    if (error !== undefined && !hasCode(error, "lease_expired")) this.#fatal = toError(error);
    else this.host.settings.logger.warn("mwqueue: the lease is lost; aborting the running jobs, which the master reassigns");
    this.#over.abort();
    this.host.heartbeats.setStatus(true, 0); // The thread sends a heartbeat immediately, and so notices the loss too.
    this.#pool.stopAll("lease_lost");
    this.#finishIfDone();
  }

  #finishIfDone(): void {
    if (this.#isLost ? this.#pool.isIdle : this.#isDraining && this.#held.size === 0) {
      this.#over.abort();
      this.#finish();
    }
  }

  #report(report: wire.JobReport): void {
    if (this.#isLost) return this.#finishIfDone();
    this.#reports.add(report);
    // The jobs that finish in this turn of the event loop share a request.
    if (this.#inFetch) setImmediate(() => this.#reports.flush());
  }

  #release(reports: wire.JobReport[]): void {
    for (const { id } of reports) {
      this.#held.delete(id);
      this.#stopping.delete(id);
      this.host.heartbeats.startedJobs.delete(id);
    }
    this.#finishIfDone();
  }

  /** Applies `mw drain`, and ends a drain that waits for tasks which no worker can run. */
  #followOperator({ draining, stop_in: stopIn, substitute }: wire.DrainState): void {
    if (this.#over.signal.aborted) return;
    this.#cancelOperatorStop?.();
    if (stopIn !== undefined) this.#cancelOperatorStop = after(stopIn, () => this.interrupt());

    const isStranded = (draining || this.#isDraining) && !substitute && this.#pool.onlyWaits;
    this.#strandedSince = isStranded ? (this.#strandedSince ?? now()) : undefined;
    if (this.#strandedSince !== undefined && now() - this.#strandedSince >= this.ttl / 2) this.interrupt();
  }

  async #fetchJobs(): Promise<void> {
    const { transport, settings, heartbeats: { shared } } = this.host;
    const { signal } = this.#over;
    while (!signal.aborted) {
      const { epoch } = shared;
      if (isReturning(epoch)) {
        await this.#awaitReturns();
        continue;
      }
      const reports = this.#isDraining ? [] : this.#reports.takeSmall();
      this.#inFetch = reports;
      this.#reports.flush();
      const text = await persist(transport, settings.logger, signal, () => this.#fetchOnce(reports));
      this.#inFetch = undefined;
      this.#accept(text, epoch);
      this.#release(reports);
      await nextTurn(); // Short jobs finish meanwhile, and their reports travel in the next fetch.
    }
  }

  /** Waits until the heartbeat thread has returned the jobs of a block. Reports do not wait for the next fetch meanwhile. */
  async #awaitReturns(): Promise<void> {
    this.#inFetch = [];
    this.#reports.flush();
    await new Promise<void>((resolve) => (this.#resumeFetching = resolve));
  }

  /** Sends a fetch. If it is not accepted, its reports move to the queue, which can find the report that is the cause. */
  async #fetchOnce(reports: wire.JobReport[]): Promise<string> {
    const { transport, path } = this.host;
    const { signal } = this.#over;
    const body = JSON.stringify(this.#nextFetch(reports));
    this.#check();
    try {
      return await transport.once({ method: "POST", path: `${path}/fetch`, body, signal, timeout: fetchWait + 5 });
    } catch (error) {
      if (isRejection(error) && reports.length > 0) {
        for (const report of reports.splice(0)) this.#reports.add(report);
        this.#reports.flush();
        throw new Interrupted(error.message);
      }
      if (wasRefused(error)) this.#reports.scatter(reports.splice(0), error);
      throw error;
    }
  }

  #nextFetch(reports: wire.JobReport[]): wire.Fetch {
    const held = new Set(this.#held.keys());
    for (const { id } of reports) held.delete(id);
    const room = this.host.settings.slots + this.#pool.lent + prefetch - held.size;
    return {
      reports,
      held: [...held],
      stopping: [...this.#stopping],
      max: this.#isDraining ? 0 : Math.max(0, room),
      // The report of a stopping job does not end this fetch, which would keep counting its slot as busy.
      wait: [...this.#stopping].some((id) => held.has(id)) ? 1 : fetchWait,
    };
  }

  #accept(text: string, epoch: number): void {
    if (this.#over.signal.aborted) return;
    const fetched = JSON.parse(text) as wire.Fetched;
    for (const { id, reason } of fetched.stop ?? []) {
      if (this.#held.has(id)) this.#stopping.add(id);
      this.#pool.stop(id, reason === "cancelled" ? "cancelled" : "lease_lost");
    }
    // The heartbeat thread may have returned these jobs. If it has not, the next fetch delivers them again.
    if (epoch !== this.host.heartbeats.shared.epoch && !this.#isDraining) return;
    const rounded = jobsWithRoundedIntegers(text);
    const runnable: wire.Job[] = [];
    for (const job of fetched.jobs ?? []) {
      const { id } = job;
      if (this.#held.has(id)) continue;
      this.#held.set(id, job);
      if (this.#isDraining) this.#report({ id, outcome: "returned" });
      else if (rounded.has(id)) this.#refuse(job, roundingMessage("args"));
      else runnable.push(job);
    }
    this.#pool.add(runnable, epoch);
  }

  #refuse(job: wire.Job, error: string): void {
    const report: wire.JobReport = { id: job.id, outcome: "failed", error, permanent: true };
    logAttempt(this.host.settings.logger, job, report);
    this.#report(report);
  }
}

/** Returns the IDs of the jobs in a response whose arguments JSON.parse has changed. */
function jobsWithRoundedIntegers(text: string): Set<string> {
  const marked = markRoundedIntegers(text);
  const jobs = marked === text ? [] : ((JSON.parse(marked) as wire.Fetched).jobs ?? []);
  return new Set(jobs.filter(({ payload }) => hasRoundedInteger(payload)).map(({ id }) => id));
}
