import { once } from "node:events";
import { Worker as Thread } from "node:worker_threads";
import { heartbeatScript } from "../embedded.js";
import { ApiError, ConfigError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { Login } from "../http/login.js";
import { toError } from "../values/thrown.js";
import { type FromThread, type JobNews, safePart, SharedState, type ThreadData, type ToThread } from "./heartbeat_messages.js";
import { StartedJobs } from "./started_jobs.js";

export interface HeartbeatListener {
  onRenewed(state: wire.DrainState): void;
  /** The event loop was blocked. Only a long block has a warning. */
  onUnblocked(warning: string | undefined): void;
  /** The error is undefined if no master has responded in time. */
  onLost(error: Error | undefined): void;
}

/** The main thread's side of heartbeat_thread.ts. */
export class Heartbeats {
  readonly shared = new SharedState();
  readonly startedJobs = new StartedJobs(this.shared);
  readonly #thread: Thread;

  constructor(login: Login, private readonly killAfter: number | undefined) {
    const workerData: ThreadData = { login, shared: this.shared.buffer, started: this.startedJobs.buffer };
    // The thread needs none of the application's loaders and preloaded modules.
    const env = { ...process.env, NODE_OPTIONS: "" };
    this.#thread = new Thread(heartbeatScript, { eval: true, workerData, execArgv: [], env });
  }

  /** Waits until the thread is running. */
  async started(): Promise<void> {
    try {
      await once(this.#thread, "message");
    } catch (error) {
      throw new ConfigError(`cannot start the heartbeat thread: ${toError(error).message}`);
    }
  }

  /** Starts to renew a lease. `sent` is the time of the registration's request. */
  keep(path: string, ttl: number, sent: number, listener: HeartbeatListener): void {
    this.shared.setSafeUntil(sent + ttl * safePart);
    this.#thread.on("error", (error) => listener.onLost(error));
    this.#thread.on("message", (message: FromThread) => {
      if (message.type === "ping") this.shared.noteActivity();
      if (message.type === "unblocked") listener.onUnblocked(message.warning);
      if (message.type === "renewed") listener.onRenewed(message.state);
      if (message.type !== "lost") return;
      const { rejection } = message;
      listener.onLost(rejection && new ApiError(rejection.message, rejection.code, rejection.status));
    });
    this.#post({ type: "registered", path, ttl, sent });
  }

  setStatus(draining: boolean, lent: number): void {
    this.#post({ type: "status", draining, lent });
  }

  /** Replaces a job's progress and output, or removes them. */
  readonly publish = (id: string, news?: JobNews): void => {
    this.#post({ type: "news", id, news });
  };

  /** Sets the time from which `killAfter` counts for a job, or removes it. */
  expectEnd(job: wire.Job, time: number | undefined): void {
    if (this.killAfter === undefined) return;
    this.#post({ type: "kill_time", id: job.id, task: job.task, time: time === undefined ? time : time + this.killAfter });
  }

  async close(): Promise<void> {
    await this.#thread.terminate();
  }

  #post(message: ToThread): void {
    this.#thread.postMessage(message);
  }
}
