import type * as wire from "../generated/wire.js";
import { onAbort } from "../http/abort.js";
import { Interrupted, toFailure } from "../http/masters.js";
import { streamSilence, type Transport } from "../http/transport.js";
import { decode } from "../values/json.js";
import { toError } from "../values/thrown.js";

/** Beyond this many unread characters, the connection is closed until the consumer has caught up. */
const maxUnread = 4 << 20;

/** A value that a task has emitted, or a gap, where items may be missing. */
export type StreamItem<Value = unknown> = {
  /** Pass it to `stream` to continue after this item. */
  cursor: string;
  /** The attempt's number, starting at 1. A gap has 0. */
  attempt: number;
  /** The name of the durable function's step that has emitted the value. */
  step: string | undefined;
  /** The number of that step's try, starting at 1. */
  try: number | undefined;
  /** The index of the array element that has emitted the value. */
  element: number | undefined;
  /** Set in a gap if the task has run again and emitted other items. Discard the earlier items outside steps. */
  restart: boolean;
  /** Set in a gap if the servers' memory budget has refused the items or deleted them early. */
  cause?: "memory";
} & ({ gap: false; value: Value } | { gap: true; value: undefined });

/** @internal Reads one task's server-sent events. After a failure, it continues at its last cursor on any master. */
export class StreamReader {
  #unread: StreamItem[] = [];
  #unreadLength = 0;
  #hasEnded = false;
  #failure: Error | undefined;
  /** It is undefined while no request is open or being repeated. */
  #connection: AbortController | undefined;
  #wake: () => void = () => undefined;

  constructor(private readonly transport: Transport, private readonly path: string, private cursor: string) {}

  /** Yields the items until the task has finished. The first signal that aborts ends the iteration with its reason. */
  async *items(...signals: (AbortSignal | undefined)[]): AsyncGenerator<StreamItem, void, undefined> {
    const checkSignals = (): void => signals.forEach((signal) => signal?.throwIfAborted());
    const subscriptions = signals.map((signal) => onAbort(signal, () => this.#disconnect()));
    try {
      for (;;) {
        checkSignals();
        if (this.#unread.length > 0) {
          this.#unreadLength = 0;
          for (const item of this.#unread.splice(0)) {
            checkSignals();
            yield item;
          }
          continue;
        }
        if (this.#failure) throw this.#failure;
        if (this.#hasEnded) return;
        if (!this.#connection) void this.#follow();
        await new Promise<void>((resolve) => (this.#wake = resolve));
      }
    } finally {
      for (const forget of subscriptions) forget();
      this.#disconnect();
    }
  }

  #disconnect(): void {
    this.#connection?.abort();
    this.#connection = undefined;
    this.#wake();
  }

  async #follow(): Promise<void> {
    const { signal } = (this.#connection = new AbortController());
    try {
      while (!this.#hasEnded) await this.transport.retry(() => this.#request(signal), signal);
    } catch (error) {
      if (signal.aborted) return;
      this.#failure = toError(error);
      this.#wake();
    }
  }

  /** Reads one response. If it breaks after an item or a keep-alive, the method returns, and so a new outage begins. */
  async #request(signal: AbortSignal): Promise<void> {
    let event = "";
    let hasWorked = false;
    const onLine = (line: string): void => {
      signal.throwIfAborted();
      if (line.startsWith("event: ")) event = line.slice("event: ".length);
      if (line.startsWith("data: ")) {
        this.#accept(event, line.slice("data: ".length));
        hasWorked ||= event === "";
        event = "";
      }
      hasWorked ||= line.startsWith(":");
    };
    const path = this.cursor ? `${this.path}?after=${encodeURIComponent(this.cursor)}` : this.path;
    try {
      await this.transport.once({ method: "GET", path, signal, onLine, timeout: streamSilence });
      if (!this.#hasEnded) throw new Interrupted("the response was cut off");
    } catch (error) {
      if (!(error instanceof Interrupted && hasWorked)) throw error;
    }
  }

  #accept(event: string, data: string): void {
    if (event === "problem") throw toFailure(JSON.parse(data) as wire.Problem);
    if (event === "end") this.#hasEnded = true;
    if (event === "") {
      const item = toItem(data);
      this.cursor = item.cursor;
      this.#unread.push(item);
      this.#unreadLength += data.length;
      if (this.#unreadLength > maxUnread) this.#disconnect();
    }
    this.#wake();
  }
}

function toItem(data: string): StreamItem {
  const item = decode(data, "an item of the stream") as Partial<StreamItem> & { cursor: string };
  const { cursor, attempt = 0, step, element, restart = false } = item;
  const common = { cursor, attempt, step, try: item.try, element, restart, ...(item.cause && { cause: item.cause }) };
  return item.gap ? { ...common, gap: true, value: undefined } : { ...common, gap: false, value: item.value ?? null };
}
