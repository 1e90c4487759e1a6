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

/** Where a durable function has emitted an item: in a step, or at a place between its calls. */
export type ItemOrigin = { step: string; try: number } | { place: string; n: number; replayed?: true };

interface Item {
  /** Counts the job's items from 1. A gap has the number of the first item that it replaces. */
  number: number;
  text: string;
  bytes: number;
  isGap: boolean;
}

/** Buffers the items that one attempt emits until the master has acknowledged them. */
export class JobStream implements ItemSource {
  /** The first cause of a lost item, for the attempt's record. */
  warning: wire.TaskWarning | undefined;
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
    private readonly mask: (text: string) => string,
  ) {}

  get hasUnsent(): boolean {
    return this.#gap !== undefined || this.#head < this.#items.length;
  }

  get isAwaited(): boolean {
    return this.#waiters.size > 0;
  }

  /** Queues a value, or a gap if the value is invalid. It never throws. */
  emit(value: unknown, origin?: ItemOrigin): void {
    let content = gapField;
    try {
      content = `"value":${encodeValue(value)}`;
    } catch (error) {
      this.#warn(toError(error).message);
    }
    this.#count++;
    const text = `{${content}${origin ? `,${JSON.stringify(origin).slice(1, -1)}` : ""}}`;
    const item = { number: this.#count, text, bytes: Buffer.byteLength(text), isGap: content === gapField };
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

  /** Flushes the stream before the job's report. The master would ignore the items that remain, so they are dropped. */
  async close(): Promise<void> {
    await this.flush();
    if (this.#oldest() === undefined) return;
    this.#warn(`no master has accepted its last items within ${maxFlushSeconds} seconds; check the masters and their proxy`);
    this.take(Infinity);
    this.#inFlight = [];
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
    if (refusal && first) {
      this.#warn(describeRefusal(refusal));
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

  #warn(cause: string): void {
    this.warning ??= { code: "stream_item", message: `the task's stream is incomplete: ${this.mask(cause).slice(0, 300)}` };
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
