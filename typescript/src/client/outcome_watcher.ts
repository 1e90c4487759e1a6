import { ApiError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { onAbort, sleep } from "../http/abort.js";
import { toFailure } from "../http/masters.js";
import type { Transport } from "../http/transport.js";

const maxTasks = 10_000; // the API's limit for one stream
const maxSmallStreams = 16;
const mergeDelay = 20; // milliseconds
const streamSeconds = 10; // A stream is renewed after this time, which shows that the master is available.
const refusalPause = 1; // seconds; a proxy may refuse a stream every time, because of its size

interface Waiter {
  ref: wire.OpsRef;
  stream?: Stream | undefined;
  resolve: (outcome: wire.Outcome) => void;
  reject: (error: unknown) => void;
}

interface Stream {
  waiters: Set<Waiter>;
  abort: AbortController;
}

/**
 * Waits for any number of tasks over a few connections. A stream waits for a fixed set of tasks, so new tasks need a
 * new stream. If there are too many streams, the smaller half is aborted, and their tasks continue in one stream.
 */
export class OutcomeWatcher {
  readonly #pending = new Set<Waiter>();
  readonly #streams = new Set<Stream>();
  #isScheduled = false;

  constructor(private readonly transport: Transport) {}

  /** Returns a task's outcome when it has finished. The first signal that aborts ends the wait. */
  async wait(ref: wire.OpsRef, ...signals: (AbortSignal | undefined)[]): Promise<wire.Outcome> {
    for (const signal of signals) signal?.throwIfAborted();
    let subscriptions: (() => void)[] = [];
    try {
      return await new Promise((resolve, reject) => {
        const waiter: Waiter = { ref, resolve, reject };
        subscriptions = signals.map((signal) => onAbort(signal, () => this.#abandon(waiter, signal?.reason)));
        this.#pending.add(waiter);
        this.#schedule();
      });
    } finally {
      for (const forget of subscriptions) forget();
    }
  }

  #abandon(waiter: Waiter, reason: unknown): void {
    waiter.reject(reason);
    this.#pending.delete(waiter);
    waiter.stream?.waiters.delete(waiter);
    if (waiter.stream?.waiters.size === 0) waiter.stream.abort.abort(); // It would keep the process alive.
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    if (this.#smallStreams().length < maxSmallStreams) process.nextTick(() => this.#openStreams());
    else setTimeout(() => this.#openStreams(), mergeDelay);
  }

  #smallStreams(): Stream[] {
    return [...this.#streams].filter(({ waiters }) => waiters.size < maxTasks / 2);
  }

  #openStreams(): void {
    this.#isScheduled = false;
    const waiters = [...this.#pending];
    this.#pending.clear();
    const small = this.#smallStreams().sort((a, b) => a.waiters.size - b.waiters.size);
    for (const stream of small.length < maxSmallStreams ? [] : small.slice(0, maxSmallStreams / 2)) {
      waiters.push(...stream.waiters);
      stream.waiters.clear();
      stream.abort.abort();
      this.#streams.delete(stream);
    }
    while (waiters.length > 0) {
      const stream = { waiters: new Set(waiters.splice(0, maxTasks)), abort: new AbortController() };
      for (const waiter of stream.waiters) waiter.stream = stream;
      void this.#follow(stream);
    }
  }

  async #follow(stream: Stream): Promise<void> {
    this.#streams.add(stream);
    try {
      const { waiters, abort } = stream;
      while (waiters.size > 0) {
        const wasAccepted = await this.transport.retry(() => this.#request(stream, [...waiters], streamSeconds), abort.signal);
        if (!wasAccepted && waiters.size > 0) await sleep(refusalPause, abort.signal);
      }
    } catch (error) {
      for (const waiter of stream.waiters) waiter.reject(error);
    }
    this.#streams.delete(stream);
  }

  /**
   * Waits for some of a stream's tasks, and reports whether the request was accepted. Only a task that is refused alone
   * gets the error. Polls of the halves find that task, and also end the waits for finished tasks.
   */
  async #request(stream: Stream, candidates: Waiter[], wait: number): Promise<boolean> {
    const listed = candidates.filter((waiter) => stream.waiters.has(waiter));
    try {
      if (listed.length > 0) await this.#readOutcomes(stream, listed, wait);
      return true;
    } catch (error) {
      if (!(error instanceof ApiError) || error.code === "unauthenticated") throw error;
      if (listed.length > 1) {
        await this.#request(stream, listed.slice(0, listed.length >> 1), 0);
        await this.#request(stream, listed.slice(listed.length >> 1), 0);
      } else {
        for (const waiter of listed) if (stream.waiters.delete(waiter)) waiter.reject(error);
      }
      return false;
    }
  }

  async #readOutcomes({ waiters, abort }: Stream, listed: Waiter[], wait: number): Promise<void> {
    const refs = listed.map(({ ref }) => ({ id: ref.id, stamp: ref.stamp }));
    const body = JSON.stringify({ refs, wait } satisfies wire.WaitRequest);
    const request = { method: "POST", path: "/tasks/wait", body, isShared: listed.length > 1, signal: abort.signal } as const;
    let unanswered = listed.length;
    await this.transport.streamOnce(request, (item) => {
      const { index, outcome, error } = item as wire.Waited;
      const waiter = listed[index] as Waiter;
      if (outcome) waiter.resolve(outcome);
      else if (error?.status === 503) throw toFailure(error);
      else if (error) waiter.reject(toFailure(error));
      else return;
      waiters.delete(waiter);
      unanswered--;
      if (waiters.size === 0 && unanswered > 0) abort.abort(); // Only abandoned waits remain.
    });
  }
}
