import type { WaitOptions } from "../http/abort.js";
import { attemptLogin, connectionOptionNames, type ConnectionOptions, findLogin } from "../http/login.js";
import { Transport } from "../http/transport.js";
import { type Submittable, toRequest } from "../task_definition.js";
import { type Duration, toSeconds } from "../values/durations.js";
import type { JsonOnly } from "../values/json.js";
import { checkNames, type TaskOptions } from "../values/options.js";
import { Connection } from "./connection.js";
import { Schedules } from "./schedules.js";
import { TaskHandle } from "./task_handle.js";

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

  /** Submits a task, and returns its handle once the task is stored. Concurrent submits share requests. */
  submit<Result>(task: Submittable<void, Result>): Promise<TaskHandle<Result>>;
  submit<Input, Result>(
    task: Submittable<Input, Result>,
    args: NoInfer<Input & JsonOnly<Input>>,
    options?: SubmitOptions,
  ): Promise<TaskHandle<Result>>;
  async submit(task: unknown, args?: unknown, { signal, ...options }: SubmitOptions = {}): Promise<TaskHandle> {
    const request = await toRequest(task, args, options);
    return new TaskHandle(this.#connect, await this.#connect().submit(request, signal));
  }

  /**
   * Submits one task per item, in order. If the master rejects a task, the other tasks may still be stored.
   * With the option `key`, each task gets the key `KEY/INDEX`, so that repeating the call adds only the missing tasks.
   */
  async submitMany<Input, Result>(
    task: Submittable<Input, Result>,
    items: Iterable<NoInfer<Input & JsonOnly<Input>>>,
    { signal, ...options }: Omit<SubmitOptions, "unique" | "join" | "debounce" | "maxDelay" | "successor"> = {},
  ): Promise<TaskHandle<Result>[]> {
    const requests = await Promise.all(Array.from(items, (args) => toRequest(task, args, options)));
    if (requests[0]?.unique) throw new TypeError("several tasks cannot share a unique key; call submit for each task");
    const connection = this.#connect();
    const refs = await Promise.all(requests.map((request, i) => {
      return connection.submit(request.key ? { ...request, key: `${request.key}/${i}` } : request, signal);
    }));
    return refs.map((ref) => new TaskHandle(this.#connect, ref));
  }

  /** Returns the handle of an existing task, without a request. */
  task<Result = unknown>(id: string): TaskHandle<Result> {
    // Waits share a request, which one invalid ID would fail.
    const number = Number(/^(?:task-)?(-?\d+)$/.exec(id)?.[1]);
    if (!(number >= -(2 ** 31) && number < 2 ** 32)) {
      throw new TypeError(`invalid task ID ${JSON.stringify(id)}: use a form such as task-0000000042`);
    }
    const sequence = number | 0; // The counter wraps around as a signed 32-bit integer.
    const digits = sequence < 0 ? `-${String(-sequence).padStart(9, "0")}` : String(sequence).padStart(10, "0");
    return new TaskHandle(this.#connect, { id: `task-${digits}` });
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
