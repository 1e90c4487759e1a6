import { ChildKeys } from "../client/child_keys.js";
import { Client } from "../client/client.js";
import { Connection } from "../client/connection.js";
import { type EnclosingJob, jobStorage } from "../client/enclosing_job.js";
import { runDurable } from "../durable/durable_job.js";
import { type AbortReason, CancelledError, JobAbortedError, PermanentError, Snooze, StepError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { middlewares, runMiddleware } from "../hooks/middleware.js";
import type { Request } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import type { Task } from "../task_definition.js";
import { after, formatSeconds, now } from "../values/durations.js";
import { encode } from "../values/json.js";
import { checkForSecrets } from "../values/masking.js";
import { validate } from "../values/schema.js";
import { chainOf, summarize } from "../values/thrown.js";
import { labelOf, logAttempt } from "./attempt_log.js";
import { DependencyResults } from "./dependency_results.js";
import type { Heartbeats } from "./heartbeats.js";
import { Job } from "./job.js";
import { JobOutput } from "./job_output.js";
import { JobStream } from "./job_stream.js";
import type { JournalQueue } from "./journal_queue.js";
import type { Settings } from "./settings.js";
import type { StreamQueue } from "./stream_queue.js";

const maxResultBytes = 64 << 20;

const outcomes: Record<AbortReason, Ending["outcome"]> = {
  timeout: "timed_out",
  expired: "expired",
  cancelled: "cancelled",
  lease_lost: "interrupted",
  shutdown: "interrupted",
};

const interruptions: Partial<Record<AbortReason, string>> = {
  lease_lost: "the worker's lease has expired, or the task was reassigned",
  shutdown: "the worker is shutting down",
};

/** A report without the fields that every attempt has. */
export interface Ending extends Omit<wire.JobReport, "id"> {
  /** The error for the middleware. It is not masked, so it must not be reported. */
  thrown?: unknown;
}

/** What an attempt needs from its worker. */
export interface AttemptHost {
  readonly settings: Settings;
  readonly transport: Transport;
  /** MW_TOKEN, if the worker uses MW_WORKER_TOKEN. It serves the jobs whose own token is missing or restricted. */
  readonly userToken: string | undefined;
  /** The path of the worker's instance in the API. */
  readonly path: string;
  readonly heartbeats: Heartbeats;
  /** Aborts when the lease is over. */
  readonly leaseSignal: AbortSignal;
  readonly journalQueue: JournalQueue;
  readonly streamQueue: StreamQueue;
}

/** Runs one job. The attempt lasts until the handler returns, even after an abort, so it cannot overlap the next. */
export class Attempt implements EnclosingJob {
  readonly output: JobOutput;
  hasEnded = false;
  /** It exists once the handler has emitted an item. */
  stream: JobStream | undefined;
  #controller: AbortController | undefined; // Creating a signal takes longer than a short job.
  #abortReason: AbortReason | undefined;
  #connection: Connection | undefined;
  #client: Client | undefined;
  #dependencies: DependencyResults | undefined;
  #deadline: { time: number; reason: AbortReason } | undefined;
  #waits = 0;
  #hasOwnError = false; // The handler has thrown something other than the reason for its stop.
  #cancelWarning: (() => void) | undefined;

  /** `onLending` is called when the job starts or stops waiting for other tasks. */
  constructor(readonly job: wire.Job, readonly host: AttemptHost, private readonly onLending: () => void) {
    this.output = new JobOutput(job, host.heartbeats.publish);
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  get isLending(): boolean {
    return this.#waits > 0;
  }

  get connection(): Connection {
    const { token: own, token_confined: isConfined, task, index, depth } = this.job;
    const lineage = { parent: index === undefined ? task : `${task}.${index}`, depth: depth + 1 };
    const { transport, userToken } = this.host;
    const token = own && !isConfined ? own : userToken || own;
    const checked = transport.withCheck((request) => this.#checkRequest(request));
    const childKeys = new ChildKeys(this.job, Boolean(this.host.settings.tasks.get(this.job.handler)?.durable));
    return (this.#connection ??= new Connection(token ? checked.withToken(token) : checked, lineage, childKeys));
  }

  /** A handler whose lease is over must not submit or send. */
  #checkRequest({ method }: Request): void {
    if (method === "GET" || this.hasEnded || this.host.heartbeats.shared.isLeaseSafe) return;
    this.abort("lease_lost");
    throw new JobAbortedError("lease_lost");
  }

  get client(): Client {
    return (this.#client ??= Client.over(this.connection));
  }

  get dependencies(): DependencyResults {
    return (this.#dependencies ??= new DependencyResults(this.job));
  }

  /** Returns the task's stream, unless the attempt has ended. */
  openStream(): JobStream | undefined {
    if (this.hasEnded) return undefined;
    return (this.stream ??= new JobStream(this.job, this.host.streamQueue, (cause) => {
      this.host.settings.logger.warn(`mwqueue: the stream of ${labelOf(this.job)} has a gap: ${this.output.mask(cause)}`);
    }));
  }

  emit(value: unknown): void {
    const stream = this.openStream();
    stream?.add(stream.encode(value));
  }

  /** Aborts the attempt if another attempt may have started. A frozen process continues before its timers fire. */
  checkLease(): void {
    if (!this.host.heartbeats.shared.isLeaseSafe) this.abort("lease_lost");
  }

  async lendSlot<T>(wait: Promise<T>): Promise<T> {
    this.#waits++;
    if (this.#waits === 1) this.onLending();
    try {
      return await wait;
    } finally {
      this.#waits--;
      if (this.#waits === 0) this.onLending();
    }
  }

  /** Tells the handler to stop. The first reason decides the outcome, whatever the handler returns. */
  abort(reason: AbortReason): void {
    if (this.#abortReason || this.hasEnded) return;
    this.#abortReason = reason;
    this.host.heartbeats.expectEnd(this.job, now());
    this.#cancelWarning = this.#warnLater(labelOf(this.job), reason);
    (this.#controller ??= new AbortController()).abort(new JobAbortedError(reason));
  }

  /** Waits for the function of a step that has timed out. The warning and `killAfter` apply as they do to a handler. */
  async awaitOverdueStep(name: string, running: Promise<unknown>): Promise<void> {
    const step = { ...this.job, id: `${this.job.id}/${name}` }; // The job keeps its own kill time.
    const cancelWarning = this.#warnLater(`the step "${name}" of ${labelOf(this.job)}`, "timeout");
    this.host.heartbeats.expectEnd(step, now());
    await running.catch(() => undefined);
    this.host.heartbeats.expectEnd(step, undefined);
    cancelWarning();
  }

  #warnLater(subject: string, reason: AbortReason): () => void {
    const { logger } = this.host.settings;
    return after(5, () => logger.warn(`mwqueue: ${subject} ignores its signal (${reason}); waiting until it returns`));
  }

  /** A handler that blocks the event loop also blocks the deadline's timer. */
  #abortIfOverdue(): void {
    if (this.#deadline && now() >= this.#deadline.time) this.abort(this.#deadline.reason);
  }

  /** Calls the handler, and returns the job's report. `received` is the time of the job's delivery. */
  async run(received: number): Promise<wire.JobReport> {
    const { job, host } = this;
    const started = now();
    const timesOut = job.timeout ? started + job.timeout : Infinity;
    const deadline = Math.min(timesOut, job.expires_in ? received + job.expires_in : Infinity);
    const reason = deadline === timesOut ? "timeout" : "expired";
    this.#deadline = { time: deadline, reason };
    const cancelTimer = deadline < Infinity ? after(deadline - started, () => this.abort(reason)) : undefined;
    if (cancelTimer) host.heartbeats.expectEnd(job, deadline);

    let ending = await jobStorage.run(this, () => this.#execute());
    delete ending.thrown;
    const ended = now();
    this.#abortIfOverdue();
    const own = this.#hasOwnError ? ending : undefined;
    if (this.#abortReason) ending = { outcome: outcomes[this.#abortReason], progressed: ending.progressed };

    this.hasEnded = true;
    cancelTimer?.();
    this.#cancelWarning?.();
    if (cancelTimer ?? this.#abortReason) host.heartbeats.expectEnd(job, undefined);
    const { error, stderr } = own ?? (ending.outcome === "failed" ? ending : {});
    logAttempt(host.settings.logger, job, {
      ...ending,
      error: error ?? (this.#abortReason && interruptions[this.#abortReason]),
      stack: typeof stderr === "string" ? stderr : undefined,
      elapsed: ended - received,
    });
    if (job.generation !== undefined && ["failed", "timed_out"].includes(ending.outcome)) ending.new_children = true;
    const hasLostItems = this.stream && !(await this.stream.close()); // The report can end the stream.
    if (hasLostItems && !host.transport.masters.hasOldMaster) ending.lost_items = true;
    return { id: job.id, ...ending, stdout: this.output.close(), took: formatSeconds(ended - started) };
  }

  async #execute(): Promise<Ending> {
    const task = this.host.settings.tasks.get(this.job.handler) as Task<unknown, unknown>;
    if (task.durable) return runDurable(this, task);
    const job = new Job(this);
    return this.withMiddleware(job, () => this.callHandler(task, this.job.payload, job));
  }

  /** Calls a function inside the middleware. Its ending stands, unless a middleware throws an error of its own. */
  async withMiddleware(job: Job, run: () => Promise<Ending>): Promise<Ending> {
    if (middlewares.length === 0) return run();
    let ending: Ending | undefined;
    try {
      await runMiddleware(job, async () => {
        ending = await run();
        this.#abortIfOverdue();
        if (this.#abortReason) ending.thrown = this.signal.reason;
        if ("thrown" in ending) throw ending.thrown;
      });
      return ending as Ending;
    } catch (error) {
      if (ending && "thrown" in ending && ending.thrown === error) return ending;
      if (ending?.outcome === "cancelled" || ending?.outcome === "interrupted") return ending; // It must not use a retry.
      return { ...this.#endingAfter(error, false), progressed: ending?.progressed };
    }
  }

  /** Validates the arguments, calls the handler, and converts its result or its error. */
  async callHandler(task: Task<unknown, unknown>, payload: unknown, job: Job): Promise<Ending> {
    let isInHandler = false; // A retry cannot fix invalid arguments or an invalid result.
    try {
      const args = await validate(task, payload);
      isInHandler = true;
      const value = await task.handler(args, job);
      isInHandler = false;
      const result = encodeResult(value);
      checkForSecrets(result, this.job.secrets ?? {});
      return { outcome: "done", result };
    } catch (error) {
      return this.#endingAfter(error, !isInHandler);
    }
  }

  #endingAfter(thrown: unknown, isInvalid: boolean): Ending {
    if (thrown instanceof Snooze) return { outcome: "snoozed", retry_after: formatSeconds(thrown.seconds), thrown };
    const isPermanent = thrown instanceof PermanentError || (thrown instanceof StepError && thrown.permanent);
    return this.failure(thrown, isPermanent || isInvalid);
  }

  failure(thrown: unknown, permanent: boolean): Ending {
    this.#hasOwnError = !chainOf(thrown).some((each) => each instanceof JobAbortedError || each instanceof CancelledError);
    const error = this.output.mask(summarize(thrown)).slice(0, 1000);
    return { outcome: "failed", error, stderr: `${this.output.mask(stackOf(thrown)).slice(0, 12_000)}\n`, permanent, thrown };
  }
}

function encodeResult(value: unknown): string {
  const text = encode(value, "result", { allowsVoidItems: true });
  if (text.length > maxResultBytes / 8 && Buffer.byteLength(JSON.stringify(text)) > maxResultBytes) {
    throw new RangeError("the result exceeds the limit of 64 MiB; return its location instead");
  }
  return text;
}

/** Returns the stack traces of an error and its causes. Other properties often hold credentials, so they are omitted. */
function stackOf(thrown: unknown): string {
  const traces = chainOf(thrown).map(({ stack, name, message }) => (typeof stack === "string" ? stack : `${name}: ${message}`));
  return traces.join("\nCaused by: ");
}
