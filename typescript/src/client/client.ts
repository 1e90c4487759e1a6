import { runSubmitHooks } from "../hooks/before_submit.js";
import type { WaitOptions } from "../http/abort.js";
import { attemptLogin, connectionOptionNames, type ConnectionOptions, findLogin } from "../http/login.js";
import { Transport } from "../http/transport.js";
import { checkDeclared, type Submittable, toRequest, toRequests } from "../task_definition.js";
import { type Duration, toSeconds } from "../values/durations.js";
import type { JsonOnly } from "../values/json.js";
import { toLimit } from "../values/limits.js";
import { type BatchOptions, checkNames, type TaskOptions } from "../values/options.js";
import { Connection } from "./connection.js";
import { Schedules } from "./schedules.js";
import { TaskHandle } from "./task_handle.js";
import { parseId, resolveRef } from "./task_ids.js";
import { type ListOptions, listTaskIds, toListQuery } from "./task_listing.js";

export interface ClientOptions extends ConnectionOptions {
  /** How long a call retries before it throws `UnavailableError`. Default: "30s", or "3s" until a master has responded. */
  retryFor?: Duration | undefined;
}

/** The options of one submit. They replace the same options of the task's definition, but maps merge by key. */
export interface SubmitOptions extends TaskOptions, WaitOptions {}

/** Submits and reads tasks. A client connects on first use, and does not need to be closed. */
export class Client {
  readonly schedules = new Schedules(() => this.#connect().transport);
  readonly #options: ConnectionOptions;
  readonly #retryFor: number | undefined;
  #connection: Connection | undefined;

  constructor(options: ClientOptions = {}) {
    checkNames(options, [...connectionOptionNames, "retryFor"]);
    this.#options = { ...options };
    this.#retryFor = options.retryFor === undefined ? undefined : toSeconds(options.retryFor, "retryFor");
  }

  /** @internal */
  static over(connection: Connection): Client {
    const client = new Client();
    client.#connection = connection;
    return client;
  }

  /** @internal It is static, so that its name cannot collide with a subclass's field. */
  static transportOf(client: Client): Transport {
    return client.#connect().transport;
  }

  /** Submits a task, and returns its handle once the task is stored. Concurrent submits share requests. */
  submit<Result>(task: Submittable<void, Result>): Promise<TaskHandle<Result>>;
  submit<Input, Result>(
    task: Submittable<Input, Result>,
    args: NoInfer<Input & JsonOnly<Input>>,
    options?: SubmitOptions,
  ): Promise<TaskHandle<Result>>;
  async submit(task: unknown, args?: unknown, { signal, ...options }: SubmitOptions = {}): Promise<TaskHandle> {
    const request = await toRequest(task, args, options);
    const final = runSubmitHooks(request);
    return new TaskHandle(this.#connect, await this.#connect().submitOrReuse(request, final, signal));
  }

  /**
   * Submits one task per item, in order. If the master rejects a task, the other tasks may still be stored.
   * With the option `key`, each task gets the key `KEY/INDEX`, so that repeating the call adds only the missing tasks.
   */
  async submitMany<Input, Result>(
    task: Submittable<Input, Result>,
    items: Iterable<NoInfer<Input & JsonOnly<Input>>>,
    { signal, ...options }: BatchOptions & WaitOptions = {},
  ): Promise<TaskHandle<Result>[]> {
    const requests = await toRequests(task, items, options);
    const connection = this.#connect();
    const pairs = requests.map((request) => [request, runSubmitHooks(request)] as const);
    const refs = await Promise.all(pairs.map(([request, final]) => connection.submitOrReuse(request, final, signal)));
    return refs.map((ref) => new TaskHandle(this.#connect, ref));
  }

  /**
   * Returns the handle of a task, without a request. `id` is the task's ID, or "key=K" with its idempotency key.
   * Each call of the handle looks the key up, so the handle follows a resume.
   */
  task<Result = unknown>(id: string): TaskHandle<Result> {
    return new TaskHandle(this.#connect, { id: parseId(id) });
  }

  /**
   * Yields the tasks of a handler that match all filters, newest first. It includes the history. A token with the
   * role user lists only its owner's tasks.
   *
   * The tasks are read page by page, so a loop that ends early is cheap. The loop can cancel or retry its tasks: no
   * task is yielded twice, and tasks that are submitted during the loop are omitted.
   */
  async *tasks<Result>(task: Submittable<unknown, Result>, options: ListOptions = {}): AsyncIterable<TaskHandle<Result>> {
    checkDeclared(task);
    checkNames(options, ["states", "parent", "labels", "since", "until", "signal"]);
    const { parent, signal } = options;
    const query = toListQuery(task.name, options);
    const { transport } = this.#connect();
    if (parent !== undefined) query.set("parent", (await resolveRef(transport, { id: parseId(parent) }, signal)).id);
    for await (const id of listTaskIds(transport, query, signal)) yield new TaskHandle(this.#connect, { id });
  }

  /**
   * Creates or replaces a limit for the option `need`, like `mw limit set`. It needs a token with the role admin.
   * `limit` is a concurrency limit such as 3, or a rate limit such as "10/s", "100/m" or "5/30s".
   */
  async setLimit(name: string, limit: number | string, options: WaitOptions = {}): Promise<void> {
    checkNames(options, ["signal"]);
    if (typeof name !== "string" || name === "") throw new TypeError("a limit's name must be a string that is not empty");
    const path = `/limits/${encodeURIComponent(name)}`;
    const body = JSON.stringify(toLimit(limit));
    await this.#connect().transport.text({ method: "PUT", path, body, signal: options.signal });
  }

  readonly #connect = (): Connection => {
    if (!this.#connection) {
      const { url, token, caFile } = this.#options;
      const login = (url || token || caFile ? undefined : attemptLogin()) ?? findLogin(this.#options);
      this.#connection = new Connection(new Transport(login, this.#retryFor));
    }
    return this.#connection;
  };
}
