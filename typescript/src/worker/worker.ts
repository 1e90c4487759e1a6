import { version } from "../embedded.js";
import type * as wire from "../generated/wire.js";
import { flush } from "../hooks/flush.js";
import { onAbort, sleep } from "../http/abort.js";
import { findLogin, hasQueue, type Login, noQueue } from "../http/login.js";
import { Transport } from "../http/transport.js";
import type { AnyTask } from "../task_definition.js";
import { after, now } from "../values/durations.js";
import { checkNames } from "../values/options.js";
import { Heartbeats } from "./heartbeats.js";
import { Lease } from "./lease.js";
import { persist } from "./retries.js";
import { type Settings, toSettings, type WorkerOptions } from "./settings.js";

const processSignals = ["SIGTERM", "SIGINT"];
const echoSeconds = 0.5; // npm forwards the signals that its whole process group receives, so they arrive twice.

/** Runs the handlers of tasks in this process. */
export class Worker {
  readonly #settings: Settings;
  readonly #closing = new AbortController();
  #lease: Lease | undefined;
  #running: Promise<void> | undefined;
  #cancelDrainTimeout: (() => void) | undefined;

  constructor(tasks: readonly AnyTask[], options: WorkerOptions = {}) {
    this.#settings = toSettings(tasks, options);
  }

  /**
   * Runs jobs until the worker has drained. It outlasts outages, but throws if the master rejects the worker.
   *
   * SIGTERM and SIGINT start the drain, and a second signal aborts the running jobs. If you pass `signal`, that signal
   * starts the drain instead, and the worker leaves the process's signals to your application.
   */
  async run(options: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    checkNames(options, ["signal"]);
    if (this.#running) throw new Error("a worker can run only once; create a new worker");
    const { signal } = options;
    if (signal?.aborted) return;
    const forget = signal ? onAbort(signal, () => this.#drain()) : this.#handleProcessSignals();
    try {
      await (this.#running = this.#serve().finally(flush));
    } finally {
      forget();
      this.#closing.abort();
      this.#cancelDrainTimeout?.();
    }
  }

  /** Accepts no more jobs, and waits until the running jobs have finished and `run` has returned. */
  async close(): Promise<void> {
    this.#drain();
    await this.#running?.catch(() => undefined); // The caller of run gets the error.
  }

  #drain(): void {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    const lease = this.#lease;
    const { drainTimeout } = this.#settings;
    lease?.drain();
    if (lease && drainTimeout !== undefined) this.#cancelDrainTimeout = after(drainTimeout, () => lease.interrupt());
  }

  #handleProcessSignals(): () => void {
    const forget = (): void => processSignals.forEach((name) => process.off(name, escalate));
    let first: number | undefined;
    const escalate = (): void => {
      if (first === undefined) {
        first = now();
        this.#settings.logger.info("mwqueue: draining: waiting for the running jobs; send the signal again to abort them");
        this.#drain();
      } else if (now() - first >= echoSeconds) {
        forget(); // The next signal ends the process.
        this.#lease?.interrupt();
      }
    };
    for (const name of processSignals) process.on(name, escalate);
    return forget;
  }

  async #serve(): Promise<void> {
    const { connection } = this.#settings;
    const workerToken = connection.token ? undefined : process.env.MW_WORKER_TOKEN;
    const userToken = workerToken && process.env.MW_TOKEN?.trim();
    const { signal } = this.#closing;
    try {
      if (!hasQueue(connection)) await this.#awaitQueue();
      const login = findLogin({ ...connection, token: connection.token || workerToken });
      const transport = new Transport(login);
      while (!signal.aborted) await this.#serveLease(login, transport, userToken);
    } catch (error) {
      if (!signal.aborted || error !== signal.reason) throw error;
    }
  }

  async #awaitQueue(): Promise<void> {
    const pollSeconds = 0.2;
    this.#settings.logger.warn(`mwqueue: ${noQueue}; waiting`);
    while (!hasQueue(this.#settings.connection)) await sleep(pollSeconds, this.#closing.signal);
  }

  async #serveLease(login: Login, transport: Transport, userToken: string | undefined): Promise<void> {
    const settings = this.#settings;
    const heartbeats = new Heartbeats(login, settings.killAfter);
    try {
      await heartbeats.started();
      const { instance, ttl, sent } = await this.#register(transport);
      transport.masters.isConfirmed = true;
      const names = [...settings.tasks.keys()].join(", ");
      settings.logger.info(`mwqueue: ready as ${instance} with concurrency ${settings.slots}: ${names}`);
      const path = `/remote-workers/${encodeURIComponent(instance)}`;
      this.#lease = new Lease({ settings, transport, userToken, path, heartbeats }, ttl);
      const served = this.#lease.run(sent);
      if (this.#closing.signal.aborted) this.#lease.drain();
      await served;
    } finally {
      this.#lease = undefined;
      await heartbeats.close();
    }
  }

  #register(transport: Transport): Promise<wire.WorkerLease & { sent: number }> {
    const { signal } = this.#closing;
    const body = JSON.stringify({ ...this.#settings.registration, version });
    return persist(transport, this.#settings.logger, signal, async () => {
      signal.throwIfAborted();
      // An abandoned registration would delay tasks until its lease expires, so a close briefly waits for the response.
      const abandoned = new AbortController();
      const forget = onAbort(signal, () => setTimeout(() => abandoned.abort(signal.reason), 1000).unref());
      const sent = now();
      const response = transport.once({ method: "POST", path: "/remote-workers", body, signal: abandoned.signal, timeout: 10 });
      return { ...(JSON.parse(await response.finally(forget)) as wire.WorkerLease), sent };
    });
  }
}
