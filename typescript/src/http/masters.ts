import * as http from "node:http";
import * as https from "node:https";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { ApiError, ConfigError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { now } from "../values/durations.js";
import { parseObject } from "../values/json.js";
import { toError } from "../values/thrown.js";
import { onAbort } from "./abort.js";
import { type Login, splitUrls } from "./login.js";
import { describeForeign, hasPolicyOf160, isMarked, isRefusal, isSignInPage, outageStatuses } from "./proxies.js";
import { trustOptions, trustRemedy } from "./trust.js";

const connectTimeout = 3000;
const wrappedError = 207; // the status with which a master sends its errors on request
const problems = new WeakMap<ApiError, Partial<wire.Problem>>();

/** A request has failed for a temporary reason. It may have had an effect. */
export class Interrupted extends Error {}

/** A proxy has answered a request by itself. That counts as an outage, although the request may be the cause. */
export class Refused extends Interrupted {}

/** A registered worker's request exceeds the size limit of a proxy. That can fail a job, but never ends the worker. */
export class ProxyLimitError extends ApiError {
  constructor() {
    super("HTTP status 413", "", 413);
  }
}

export interface Request {
  method: "GET" | "POST" | "PUT" | "DELETE";
  /** The path below /v1. */
  path: string;
  /** JSON text. */
  body?: string | undefined;
  /** A key that protects the request for 24 hours, instead of only during the retries of one call. */
  idempotencyKey?: string | undefined;
  /** A stored spec accepts the unfinished holder of its unique key, even if it differs. */
  joins?: boolean;
  /** Identifies the requests of one call, which are all sent within `lifetime` seconds. */
  call?: { id: string; lifetime: number };
  /**
   * Several calls share the request. Any response that is neither a success nor an outage is then an `ApiError`. One call or
   * the size may be the cause, so the sender must continue with smaller requests.
   */
  isShared?: boolean;
  signal?: AbortSignal | undefined;
  /** For how many seconds the connection may be silent. */
  timeout?: number;
  /** Receives each line of a successful response as it arrives. The response's text is then empty. */
  onLine?: (line: string) => void;
}

/** A complete response. */
interface Response {
  status: number;
  headers: http.IncomingHttpHeaders;
  text: string;
}

interface Master {
  send: typeof http.request;
  options: http.RequestOptions;
  url: string;
  prefix: string;
  /** A supported master has responded at the URL. */
  isAccepted: boolean;
  /** Its certificate was rejected, and no master has responded since. */
  isUntrusted: boolean;
}

/** The connections to a cluster's masters. Idle connections do not keep the process alive. */
export class Masters {
  readonly url: string;
  hasResponded = false;
  /** A worker has registered at this URL, so a foreign response or certificate is an outage, and not a wrong setting. */
  isConfirmed = false;
  readonly #all: Master[];
  readonly #isPinned: boolean;
  #current = 0;
  #oldMasterUntil = -Infinity;

  constructor(login: Login) {
    this.url = login.url;
    this.#isPinned = Boolean(login.pin);
    this.#all = splitUrls(login.url).map((url) => newMaster(url, login));
  }

  get count(): number {
    return this.#all.length;
  }

  /** Whether a master of 1.6.0 has responded in the last minute. It rejects the fields that it lacks. */
  get hasOldMaster(): boolean {
    return now() < this.#oldMasterUntil;
  }

  /** Sends a request once, and returns the response's text. After an `Interrupted` error, the next master is used. */
  async send(request: Request, token: string, timeout: number): Promise<string> {
    request.signal?.throwIfAborted();
    const index = this.#current;
    const master = this.#all[index] as Master;
    try {
      if (!master.isAccepted) await this.#checkVersion(master, request.signal, token, timeout);
      const { status, headers, text } = await this.#exchange(master, request, token, timeout);
      if (!isFromMaster(master, headers)) throw this.#proxyFailure(request, status);
      master.isAccepted = true;
      if (!isMarked(headers)) this.#oldMasterUntil = now() + 60;
      if (status >= 300 || status === wrappedError) throw toFailure(decodeProblem(status, text));
      return text;
    } catch (error) {
      request.signal?.throwIfAborted();
      if (error instanceof Interrupted && this.#current === index) this.#current = (index + 1) % this.count;
      throw error;
    }
  }

  /** Throws unless a request may be sent. The Go client describes the rule in master_version.go. */
  async #checkVersion(master: Master, signal: AbortSignal | undefined, token: string, timeout: number): Promise<void> {
    const request = { method: "GET", path: "/sign-in", isShared: true, signal } as const; // Its error is then wrapped.
    const { status, headers, text } = await this.#exchange(master, request, token, timeout);
    signal?.throwIfAborted();
    if (isMarked(headers) || (hasPolicyOf160(headers) && status === 200 && isSignInPage(text))) {
      master.isAccepted = true;
    } else if (decodeProblem(status, text).type === "urn:mw:problem:no_route") {
      // With that mistake, no master has the route.
      if (master.prefix.endsWith("/v1")) throw new ConfigError(`remove /v1 from the URL ${master.url}`);
      const cause = `the master at ${master.url} is older than mw 1.6.0, which this client needs`;
      throw new ConfigError(`${cause}: upgrade the masters first`);
    } else if (!isRefusal(status)) {
      throw new Interrupted(describeForeign(status));
    }
  }

  /** Returns the error for a response that no master has sent. It is an outage, unless it is a final refusal. */
  #proxyFailure({ isShared }: Request, status: number): Error {
    if (status === 413) return new ProxyLimitError();
    const message = describeForeign(status);
    if (isShared && !outageStatuses.includes(status)) return new ApiError(message, "", status);
    return isRefusal(status) && !this.isConfirmed ? new ApiError(`${message}: check the URL`, "", status) : new Refused(message);
  }

  #exchange(master: Master, request: Request, token: string, timeout: number): Promise<Response> {
    return new Promise((resolve, reject) => {
      const headers = headersOf(request, token);
      // An error that a proxy has replaced would look like an outage.
      if (this.isConfirmed || request.isShared) headers["mw-wrap-errors"] = "true";
      const path = `${master.prefix}/v1${request.path}`;
      const outgoing = master.send({ ...master.options, method: request.method, path, headers, timeout: connectTimeout });
      outgoing.on("close", onAbort(request.signal, () => outgoing.destroy(new Error("aborted"))));

      outgoing.setTimeout(timeout * 1000); // It replaces the first timeout once the socket is connected.
      outgoing.on("timeout", () => outgoing.destroy(new Error("the master does not respond")));
      outgoing.on("error", (error: NodeJS.ErrnoException) => {
        master.isUntrusted ||= Boolean((outgoing.socket as TLSSocket | null)?.authorizationError);
        if (!this.isConfirmed && this.#all.every((each) => each.isUntrusted)) {
          for (const each of this.#all) each.isUntrusted = false;
          const remedy = this.#isPinned ? pinRemedy : trustRemedy(error.code);
          reject(new ConfigError(`cannot verify ${this.url}: ${error.message}; ${remedy}`));
        }
        reject(new Interrupted(error.message || String(error.code)));
      });
      outgoing.on("response", (response) => {
        this.hasResponded = true;
        for (const each of this.#all) each.isUntrusted = false;
        readResponse(response, isFromMaster(master, response.headers) ? request.onLine : undefined).then(resolve, reject);
      });
      outgoing.end(request.body);
    });
  }
}

function isFromMaster(master: Master, headers: http.IncomingHttpHeaders): boolean {
  return isMarked(headers) || (master.isAccepted && hasPolicyOf160(headers));
}

function headersOf({ body, call, idempotencyKey, joins }: Request, token: string): http.OutgoingHttpHeaders {
  const headers: http.OutgoingHttpHeaders = { authorization: `Bearer ${token}` };
  if (body !== undefined) headers["content-type"] = "application/json";
  if (idempotencyKey) headers["idempotency-key"] = idempotencyKey;
  if (joins) headers["mw-join"] = "true";
  if (call) {
    headers["mw-call"] = call.id;
    headers["mw-retry-for"] = String(call.lifetime);
  }
  return headers;
}

const pinRemedy = "stop the other program on that port, or restart this program if the master has a new MW_DATA";

function newMaster(text: string, { ca, pin }: Login): Master {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.port === "0") {
    throw new ConfigError(`invalid URL ${JSON.stringify(text)}: use a form such as https://mw.example.com:7181`);
  }
  const isSecure = url.protocol === "https:" || Boolean(pin);
  // Only the master has the key of a pinned certificate, so no other account can pose as the master.
  const trust = pin ? { ca: pin, checkServerIdentity: () => undefined } : trustOptions(ca);
  const agent = isSecure ? new https.Agent({ keepAlive: true, ...trust }) : new http.Agent({ keepAlive: true });
  const { hostname, port = url.protocol === "http:" ? 80 : 443 } = urlToHttpOptions(url);
  const prefix = url.pathname.replace(/\/$/, "");
  const send = isSecure ? https.request : http.request;
  return { send, options: { hostname, port, agent }, url: text, prefix, isAccepted: false, isUntrusted: false };
}

function readResponse(response: http.IncomingMessage, onLine: Request["onLine"]): Promise<Response> {
  return new Promise((resolve, reject) => {
    const status = response.statusCode ?? 0;
    let text = "";
    response.setEncoding("utf8");
    response.on("data", (chunk: string) => {
      text += chunk;
      if (!onLine || status >= 300 || status === wrappedError || !chunk.includes("\n")) return;
      const lines = text.split("\n");
      text = lines.pop() ?? "";
      try {
        for (const line of lines) if (line) onLine(line);
      } catch (error) {
        reject(toError(error));
        response.destroy();
      }
    });
    response.on("error", () => reject(new Interrupted("the response was cut off")));
    response.on("end", () => resolve({ status, headers: response.headers, text }));
  });
}

function decodeProblem(status: number, text: string): Partial<wire.Problem> {
  const problem: Partial<wire.Problem> = parseObject(text) ?? { detail: `HTTP status ${status}: ${text.trim().slice(0, 200)}` };
  return { ...problem, status: status === wrappedError ? (problem.status ?? status) : status };
}

/** Converts a problem document to an `Interrupted` error if a retry can help, and otherwise to an `ApiError`. */
export function toFailure(problem: Partial<wire.Problem>): Error {
  const { status = 0, code, detail = `HTTP status ${status}` } = problem;
  if (status === 503) return new Interrupted(detail);
  const error = new ApiError(detail, code ?? "", status);
  problems.set(error, problem);
  return error;
}

/** Returns the problem document of a master's error. */
export function problemOf(error: ApiError): Partial<wire.Problem> | undefined {
  return problems.get(error);
}
