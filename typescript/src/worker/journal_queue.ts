// Batches the journal calls of one lease's jobs. See docs/reference/remote-workers.md#batching.
import type { Transport } from "../http/transport.js";

const maxCalls = 100;
const maxCallBytes = 4 << 10;
/** A host that has failed behind a load balancer blocks all journal calls for this many seconds. */
const timeout = 5;
const fields = { journal: "load", entries: "entry" } as const;

export type JournalRoute = keyof typeof fields;

type Result = Partial<Record<"load" | "entry", object | null>> | null | undefined;

interface Call {
  text: string;
  resolve: (result: Result) => void;
}

/** Keeps one request in flight. A call is sent immediately if there is none, and otherwise joins the next one. */
export class JournalQueue {
  readonly #waiting: Call[] = [];
  #isSending = false;
  #callsInProgress = 0;

  /** `path` is the path of the worker's instance. Once the signal aborts, no call gets a reply. */
  constructor(private readonly transport: Transport, private readonly path: string, private readonly signal: AbortSignal) {}

  /** Returns a call's reply. `postAlone` uses the call's own route, which a lone call does immediately. */
  async perform<T>(route: JournalRoute, body: string, postAlone: () => Promise<T>): Promise<T> {
    const isLone = this.#callsInProgress === 0;
    this.#callsInProgress++;
    try {
      const shared = isLone ? undefined : await this.share(route, body);
      return (shared as T | undefined) ?? await postAlone();
    } finally {
      this.#callsInProgress--;
    }
  }

  /**
   * Returns a call's reply, or undefined if the caller must post the call to its own route. `body` is JSON text.
   * A request can have only one call of each job, so a job must await each call before it makes the next.
   */
  async share(route: JournalRoute, body: string): Promise<object | undefined> {
    if (Buffer.byteLength(body) > maxCallBytes) return undefined;
    const field = fields[route];
    const result = new Promise<Result>((resolve) => this.#waiting.push({ text: `{"${field}":${body}}`, resolve }));
    if (!this.#isSending) void this.#sendWaiting();
    return (await result)?.[field] ?? undefined;
  }

  async #sendWaiting(): Promise<void> {
    this.#isSending = true;
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0, maxCalls);
      const results = await this.#post(batch).catch((): Result[] => []); // Only a call's own route reports its error.
      for (const [i, call] of batch.entries()) call.resolve(results[i]);
    }
    this.#isSending = false;
  }

  async #post(batch: Call[]): Promise<Result[]> {
    const { transport, path, signal } = this;
    const body = `{"calls":[${batch.map(({ text }) => text).join(",")}]}`;
    const text = await transport.once({ method: "POST", path: `${path}/journal-calls`, body, signal, timeout, isShared: true });
    const { results } = JSON.parse(text) as { results: Result[] };
    return results.length === batch.length ? results : [];
  }
}
