import { randomUUID } from "node:crypto";
import { UnavailableError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { now } from "../values/durations.js";
import { sleep } from "./abort.js";
import type { Login } from "./login.js";
import { Interrupted, Masters, type Request, toFailure } from "./masters.js";

const defaultRetryFor = 30;
const maxSilence = 35;
const maxLifetime = 24 * 3600;
const firstContact = 3; // An address that has never responded is probably wrong, so the default is shorter.
const keepAlive = 10; // An idle stream has an empty line at this interval.

/** The seconds after which a silent stream counts as broken. */
export const streamSilence = keepAlive * 1.5;

/** Sends requests with one token, and repeats them on the next master after a temporary failure. */
export class Transport {
  // A private field keeps the token out of logs that inspect a client.
  readonly #login: Login;

  constructor(
    login: Login,
    readonly retryFor?: number,
    readonly masters = new Masters(login),
    private readonly check?: (request: Request) => void,
  ) {
    this.#login = login;
  }

  /** Returns a transport with another token and the same connections. */
  withToken(token: string): Transport {
    return new Transport({ ...this.#login, token }, this.retryFor, this.masters, this.check);
  }

  /** Returns a transport that calls only this function before each request. An error prevents the request. */
  withCheck(check: (request: Request) => void): Transport {
    return new Transport(this.#login, this.retryFor, this.masters, check);
  }

  /** Sends a request once. By default, a frozen master leaves time for the other masters. */
  async once(request: Request): Promise<string> {
    this.check?.(request);
    const share = Math.min(maxSilence, Math.max(2, (this.retryFor ?? defaultRetryFor) / this.masters.count));
    return this.masters.send(request, this.#login.token, request.timeout ?? share);
  }

  /** Returns a response's text. */
  text(request: Request): Promise<string> {
    return this.#call(request, (each) => this.once(each));
  }

  /** Like `text`, for a JSON response. */
  async json<T>(request: Request): Promise<T> {
    return JSON.parse((await this.text(request)) || "{}") as T;
  }

  /** Passes on the items of a stream. After a failure, the stream starts again. */
  stream(request: Request, onItem: (item: unknown) => void): Promise<void> {
    return this.#call(request, (each) => this.streamOnce(each, onItem));
  }

  /** Implements the retry policy of docs/guides/http-api.md. */
  #call<T>(request: Request, send: (request: Request) => Promise<T>): Promise<T> {
    if (request.method !== "POST" || request.idempotencyKey) return this.retry(() => send(request), request.signal);
    const lifetime = Math.ceil(Math.min(maxSilence + (this.retryFor ?? defaultRetryFor), maxLifetime));
    const identified = { ...request, call: { id: randomUUID(), lifetime } };
    return this.retry(() => send(identified), request.signal);
  }

  /** Sends a request once, and passes on the items of its stream. */
  async streamOnce(request: Request, onItem: (item: unknown) => void): Promise<void> {
    const stream = { hasEnded: false };
    const onLine = (line: string): void => {
      const frame = JSON.parse(line) as { item?: unknown; end?: unknown; error?: wire.Problem };
      if (frame.error) throw toFailure(frame.error);
      if ("item" in frame) onItem(frame.item);
      stream.hasEnded ||= "end" in frame;
    };
    await this.once({ ...request, onLine, timeout: streamSilence });
    if (!stream.hasEnded) throw new Interrupted("the response was cut off");
  }

  /** Calls a function until it is not interrupted. Throws `UnavailableError` if the outage lasts too long. */
  async retry<T>(attempt: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    let since: number | undefined;
    for (let failures = 1; ; failures++) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error;
        since ??= now();
        const limit = this.retryFor ?? (this.masters.hasResponded ? defaultRetryFor : firstContact);
        if (failures >= this.masters.count && now() - since >= limit) {
          throw new UnavailableError(`cannot reach mw at ${this.masters.url}: ${error.message}`);
        }
      }
      await this.backOff(failures, signal);
    }
  }

  /** Waits before a retry, unless a master has not been tried yet. */
  async backOff(failures: number, signal: AbortSignal | undefined): Promise<void> {
    if (failures < this.masters.count) return;
    await sleep(Math.min(1, 0.02 * 2 ** (failures - this.masters.count)) * (0.5 + Math.random() / 2), signal);
  }
}
