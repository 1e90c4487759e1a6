import { hasCode } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { ProxyLimitError } from "../http/masters.js";
import { after } from "../values/durations.js";
import { encode } from "../values/json.js";
import { toError } from "../values/thrown.js";
import type { ItemSource, StreamQueue } from "./stream_queue.js";

const maxValueBytes = 64 << 10;
const maxBufferBytes = 1 << 20;
const maxFlushSeconds = 30;
const gapField = '"gap":true';

/** The further fields of a durable function's item. */
export interface ItemFields {
  step?: string;
  try?: number;
  place?: string | undefined;
  replayed?: boolean;
  n?: number;
}

interface Item {
  /** Counts the job's items from 1. A gap has the number of the first item that it replaces. */
  number: number;
  text: string;
  bytes: number;
  isGap: boolean;
}

/** Buffers the items that one attempt emits until the master has acknowledged them. */
export class JobStream implements ItemSource {
  #hasLogged = false;
  /** The unsent items are `#gap`, and then `#items` from the index `#head`. */
  #items: Item[] = [];
  #head = 0;
  #gap: Item | undefined;
  /** A gap was refused. It waits for the next item. */
  #owesGap = false;
  #bytes = 0;
  #inFlight: Item[] = [];
  #count = 0;
  readonly #waiters = new Set<{ upTo: number; release: () => void }>();

  constructor(
    private readonly job: wire.Job,
    private readonly queue: StreamQueue,
    private readonly logGap: (cause: string) => void,
  ) {}

  get hasUnsent(): boolean {
    return this.#gap !== undefined || this.#head < this.#items.length;
  }

  get isAwaited(): boolean {
    return this.#waiters.size > 0;
  }

  /** Returns a value as JSON, or undefined if a gap must replace it. It never throws. */
  encode(value: unknown): string | undefined {
    try {
      return encodeValue(value);
    } catch (error) {
      this.#log(toError(error).message);
      return undefined;
    }
  }

  /** Queues a result of `encode`. */
  add(value: string | undefined, fields?: ItemFields): void {
    const content = value === undefined ? gapField : `"value":${value}`;
    this.#count++;
    const text = `{${content}${fields ? `,${JSON.stringify(fields).slice(1, -1)}` : ""}}`;
    const item = { number: this.#count, text, bytes: Buffer.byteLength(text), isGap: value === undefined };
    this.#items.push(item);
    this.#bytes += item.bytes;
    if (this.#owesGap) this.#gap = gapAt(item);
    this.#owesGap = false;
    while (this.#bytes > maxBufferBytes) {
      const dropped = this.#shift();
      this.#gap ??= gapAt(dropped);
    }
    this.queue.add(this);
  }

  /** Waits until the items so far are acknowledged or dropped, for at most 30 seconds. */
  async flush(): Promise<void> {
    if (this.#oldest() === undefined) return;
    await new Promise<void>((resolve) => {
      const release = (): void => {
        cancelTimer();
        this.#waiters.delete(waiter);
        resolve();
      };
      const waiter = { upTo: this.#count, release };
      const cancelTimer = after(maxFlushSeconds, release);
      this.#waiters.add(waiter);
      this.queue.add(this);
    });
  }

  /**
   * Flushes the stream before the job's report. The master would ignore the items that remain, so they are dropped.
   * Returns false if items are lost without a gap in the stream.
   */
  async close(): Promise<boolean> {
    await this.flush();
    if (this.#oldest() === undefined) return !this.#owesGap;
    this.#log(`no master has accepted its last items within ${maxFlushSeconds} seconds; check the masters and their proxy`);
    this.take(Infinity);
    this.#inFlight = [];
    return false;
  }

  take(bytes: number): string {
    const taken = this.#gap ? [this.#gap] : [];
    this.#gap = undefined;
    for (let room = bytes; room > 0 && this.hasUnsent;) {
      const item = this.#shift();
      room -= item.bytes;
      taken.push(item);
    }
    this.#inFlight = taken;
    const secrets = Object.keys(this.job.secrets ?? {}).length > 0 ? ',"secrets":true' : "";
    return `{"job":${JSON.stringify(this.job.id)}${secrets},"items":[${taken.map(({ text }) => text).join(",")}]}`;
  }

  settle(refusal: Error | undefined): void {
    const [first] = this.#inFlight;
    if (refusal && first) this.#log(describeRefusal(refusal));
    if (refusal && first && !hasCode(refusal, "stream_full")) { // After that error, the master has stored the gap.
      this.#owesGap = !this.hasUnsent && this.#inFlight.every(({ isGap }) => isGap);
      if (!this.#owesGap) {
        this.#gap = gapAt(first);
        this.queue.add(this);
      }
    }
    this.#inFlight = [];
    const oldest = this.#oldest()?.number ?? Infinity;
    for (const { upTo, release } of this.#waiters) if (upTo < oldest) release();
  }

  /** Returns the oldest item that is neither acknowledged nor dropped. */
  #oldest(): Item | undefined {
    return this.#inFlight[0] ?? this.#gap ?? this.#items[this.#head];
  }

  /** Removes the first of `#items`. Array.shift would copy a large array in every call. */
  #shift(): Item {
    const item = this.#items[this.#head] as Item;
    this.#head++;
    this.#bytes -= item.bytes;
    if (this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  #log(cause: string): void {
    if (!this.#hasLogged) this.logGap(cause);
    this.#hasLogged = true;
  }
}

function encodeValue(value: unknown): string {
  const text = encode(value, "an emitted value") || "null";
  if (Buffer.byteLength(text) > maxValueBytes) throw new RangeError("an emitted value exceeds 64 KiB; emit it in smaller parts");
  return text;
}

function gapAt({ number }: Item): Item {
  return { number, text: `{${gapField}}`, bytes: 0, isGap: true };
}

function describeRefusal(refusal: Error): string {
  if (refusal instanceof ProxyLimitError) return "a proxy has refused its items with HTTP status 413; allow requests of 1 MiB";
  return `its items were refused: ${refusal.message}`;
}
