import * as http from "node:http";
import * as https from "node:https";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { ApiError, ConfigError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { toError } from "../values/thrown.js";
import { onAbort } from "./abort.js";
import { type Login, splitUrls } from "./login.js";
import { isOwnFrame, isOwnResponse, isProblem, parseObject, type Response, wrappedError } from "./own_responses.js";
import { trustOptions, trustRemedy } from "./trust.js";

const connectTimeout = 3000;
const outageStatuses = [502, 503, 504];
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
  /** The lines are server-sent events instead of frames. `onLine` receives nothing from a response of another type. */
  isEventStream?: boolean;
}

interface Master {
  send: typeof http.request;
  options: http.RequestOptions;
  url: string;
  prefix: string;
  /** It has passed the version check. */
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
  #current = 0;

  constructor(login: Login) {
    this.url = login.url;
    this.#all = splitUrls(login.url).map((url) => newMaster(url, login.ca));
  }

  get count(): number {
    return this.#all.length;
  }

  /** Sends a request once, and returns the response's text. After an `Interrupted` error, the next master is used. */
  async send(request: Request, token: string, timeout: number): Promise<string> {
    request.signal?.throwIfAborted();
    const index = this.#current;
    const master = this.#all[index] as Master;
    try {
      if (!master.isAccepted) await this.#checkVersion(master, request.signal, token, timeout);
      const response = await this.#exchange(master, request, token, timeout);
      const { status, text } = response;
      if (this.#requiresOwnResponse(request) && !isOwnResponse(request.method, request.path, response)) {
        throw proxyFailure(request, status);
      }
      if (status >= 300) throw toFailure({ ...parseObject(text), status });
      master.isAccepted = true;
      return text;
    } catch (error) {
      request.signal?.throwIfAborted();
      if (error instanceof Interrupted && this.#current === index) this.#current = (index + 1) % this.count;
      throw error;
    }
  }

  /** Throws `ConfigError` if a master is too old. The Go client describes the rule in master_version.go. */
  async #checkVersion(master: Master, signal: AbortSignal | undefined, token: string, timeout: number): Promise<void> {
    const request = { method: "GET", path: "/sign-in", isShared: true, signal } as const; // Its error is then wrapped.
    const { status, mediaType, text } = await this.#exchange(master, request, token, timeout);
    signal?.throwIfAborted();
    const problem: Partial<wire.Problem> = parseObject(text) ?? {};
    if (outageStatuses.includes(status) && !isProblem(problem)) throw new Interrupted(`HTTP status ${status}`);
    const lacksRoute = isProblem(problem) && problem.code === "no_route";
    if (lacksRoute && !master.prefix.endsWith("/v1")) { // With that mistake in the URL, no master has the route.
      const cause = `the master at ${master.url} is older than mw 1.6.0, which this client needs`;
      throw new ConfigError(`${cause}: upgrade the masters first`);
    }
    if (status === 200 && mediaType === "application/json") master.isAccepted = true;
  }

  #requiresOwnResponse({ isShared = false }: Request): boolean {
    return this.isConfirmed || isShared;
  }

  #exchange(master: Master, request: Request, token: string, timeout: number): Promise<Response> {
    return new Promise((resolve, reject) => {
      const headers = headersOf(request, token);
      const requiresOwn = this.#requiresOwnResponse(request);
      if (requiresOwn) headers["mw-wrap-errors"] = "true"; // An error that a proxy has replaced would look like an outage.
      const path = `${master.prefix}/v1${request.path}`;
      const outgoing = master.send({ ...master.options, method: request.method, path, headers, timeout: connectTimeout });
      outgoing.on("close", onAbort(request.signal, () => outgoing.destroy(new Error("aborted"))));

      outgoing.setTimeout(timeout * 1000); // It replaces the first timeout once the socket is connected.
      outgoing.on("timeout", () => outgoing.destroy(new Error("the master does not respond")));
      outgoing.on("error", (error: NodeJS.ErrnoException) => {
        master.isUntrusted ||= Boolean((outgoing.socket as TLSSocket | null)?.authorizationError);
        if (!this.isConfirmed && this.#all.every((each) => each.isUntrusted)) {
          for (const each of this.#all) each.isUntrusted = false;
          reject(new ConfigError(`cannot verify ${this.url}: ${error.message}; ${trustRemedy(error.code)}`));
        }
        reject(new Interrupted(error.message || String(error.code)));
      });
      outgoing.on("response", (response) => {
        this.hasResponded = true;
        for (const each of this.#all) each.isUntrusted = false;
        readResponse(response, lineReceiver(request, response, requiresOwn)).then(resolve, reject);
      });
      outgoing.end(request.body);
    });
  }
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

function newMaster(text: string, ca: string[] | undefined): Master {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.port === "0") {
    throw new ConfigError(`invalid URL ${JSON.stringify(text)}: use a form such as https://mw.example.com:7181`);
  }
  const isSecure = url.protocol === "https:";
  const agent = isSecure ? new https.Agent({ keepAlive: true, ...trustOptions(ca) }) : new http.Agent({ keepAlive: true });
  const { hostname, port } = urlToHttpOptions(url);
  const prefix = url.pathname.replace(/\/$/, "");
  const send = isSecure ? https.request : http.request;
  return { send, options: { hostname, port, agent }, url: text, prefix, isAccepted: false, isUntrusted: false };
}

function readResponse(response: http.IncomingMessage, onLine: Request["onLine"]): Promise<Response> {
  return new Promise((resolve, reject) => {
    const status = response.statusCode ?? 0;
    const mediaType = response.headers["content-type"]?.split(";")[0]?.trim();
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
    response.on("end", () => resolve({ status: unwrap(status, text), mediaType, text }));
  });
}

function lineReceiver(request: Request, response: http.IncomingMessage, requiresOwn: boolean): Request["onLine"] {
  if (!request.isEventStream) return requiresOwn ? withFrameCheck(request) : request.onLine;
  return response.headers["content-type"]?.startsWith("text/event-stream") ? request.onLine : undefined;
}

/** Returns a request's `onLine`, which rejects the lines that no master has sent. */
function withFrameCheck(request: Request): Request["onLine"] {
  const { onLine } = request;
  if (!onLine) return undefined;
  return (line) => {
    if (!isOwnFrame(line)) throw proxyFailure(request, 200);
    onLine(line);
  };
}

/** Returns the status that a response stands for. */
function unwrap(status: number, text: string): number {
  if (status !== wrappedError) return status;
  const problem: Partial<wire.Problem> = parseObject(text) ?? {};
  return problem.status ?? status;
}

/** Returns the error for a response that no master has sent. It is an outage, unless sending less can help. */
function proxyFailure({ isShared }: Request, status: number): Error {
  if (status === 413) return new ProxyLimitError();
  const message = `a response with HTTP status ${status} is not from mw`;
  return isShared && !outageStatuses.includes(status) ? new ApiError(message, "", status) : new Refused(message);
}

/** Converts a problem document to an `Interrupted` error if a retry can help, and otherwise to an `ApiError`. */
export function toFailure(problem: Partial<wire.Problem>): Error {
  const { status = 0, code, detail = `HTTP status ${status}` } = problem;
  const isBadGateway = code === undefined && (status === 502 || status === 504);
  if (status === 503 || isBadGateway) return new Interrupted(detail);
  const error = new ApiError(detail, code ?? "", status);
  problems.set(error, problem);
  return error;
}

/** Returns the problem document of a master's error. */
export function problemOf(error: ApiError): Partial<wire.Problem> | undefined {
  return problems.get(error);
}
