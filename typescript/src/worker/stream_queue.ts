// Sends the stream items of one lease's jobs. docs/reference/remote-workers.md specifies the protocol.
import { ApiError } from "../errors.js";
import { Interrupted } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import { after, now } from "../values/durations.js";
import { toError } from "../values/thrown.js";

const maxJobs = 200;
const maxRequestBytes = 256 << 10;
const interval = 0.04;
/** A host that has failed behind a load balancer blocks all streams for this many seconds. */
const timeout = 5;

/** The items of one job. */
export interface ItemSource {
  readonly hasUnsent: boolean;
  /** Whether the job is waiting until its items are sent. */
  readonly isAwaited: boolean;
  /** Removes the oldest items, at least one, up to about this many bytes. It returns the job's part of a request. */
  take(bytes: number): string;
  /** Ends the request of the last `take`. The error means that the items are lost. */
  settle(refusal: Error | undefined): void;
}

/** Keeps one request in flight, and serves the jobs in turn. It has no timer while no job has items. */
export class StreamQueue {
  readonly #ready = new Set<ItemSource>();
  #sequence = 0;
  #nextStart = 0;
  #isSending = false;
  #endPause: (() => void) | undefined;

  /** `path` is the path of the worker's instance. Once the signal aborts, all items are dropped. */
  constructor(private readonly transport: Transport, private readonly path: string, private readonly signal: AbortSignal) {}

  /** Schedules a job's unsent items. Call it again when the job starts to wait for them. */
  add(source: ItemSource): void {
    this.#ready.add(source);
    if (source.isAwaited) this.#endPause?.();
    if (!this.#isSending) void this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#ready.size > 0) {
      if (now() < this.#nextStart && ![...this.#ready].some(({ isAwaited }) => isAwaited)) await this.#pause();
      const { sources, parts } = this.#takeBatch();
      if (sources.length === 0) continue;
      this.#nextStart = this.#ready.size > 0 ? 0 : now() + interval;
      this.#sequence++;
      const refusal = await this.#post(`{"sequence":${this.#sequence},"jobs":[${parts.join(",")}]}`).catch(toError);
      for (const source of sources) source.settle(refusal);
    }
    this.#isSending = false;
  }

  async #pause(): Promise<void> {
    let cancelTimer = (): void => undefined;
    await new Promise<void>((resolve) => {
      this.#endPause = resolve;
      cancelTimer = after(this.#nextStart - now(), resolve);
    });
    cancelTimer();
  }

  /** Takes the items for one request. A job with items left over moves to the back of the queue. */
  #takeBatch(): { sources: ItemSource[]; parts: string[] } {
    const sources: ItemSource[] = [];
    const parts: string[] = [];
    let room = maxRequestBytes;
    for (const source of this.#ready) {
      if (sources.length === maxJobs || room <= 0) break;
      this.#ready.delete(source);
      if (!source.hasUnsent) continue;
      const part = source.take(room);
      room -= Buffer.byteLength(part);
      sources.push(source);
      parts.push(part);
    }
    for (const source of sources) if (source.hasUnsent) this.#ready.add(source);
    return { sources, parts };
  }

  /** Repeats a request during an outage. The master recognizes a duplicate by its sequence number. */
  async #post(body: string): Promise<undefined> {
    const { transport, path, signal } = this;
    for (let failures = 1; ; failures++) {
      try {
        await transport.once({ method: "POST", path: `${path}/stream-items`, body, signal, timeout, isShared: true });
        return;
      } catch (error) {
        const isRateLimited = error instanceof ApiError && error.status === 429 && error.code !== "stream_full";
        if (!(error instanceof Interrupted || isRateLimited)) throw error;
      }
      await transport.backOff(failures, signal);
    }
  }
}
