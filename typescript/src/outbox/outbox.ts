import { Client } from "../client/client.js";
import { findByKey } from "../client/task_ids.js";
import { refuseOutsideStep } from "../durable/execution.js";
import { runSubmitHooks } from "../hooks/before_submit.js";
import { sleep, type WaitOptions } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { type Submittable, toRequest } from "../task_definition.js";
import { type Duration, toSeconds } from "../values/durations.js";
import type { JsonOnly } from "../values/json.js";
import { checkNames, type TaskOptions } from "../values/options.js";
import { checkPool, type OutboxPool, type OutboxTransaction, queryOf } from "./database.js";
import { lease } from "./recovery.js";
import { pollInterval, Relay, type RelayLogger } from "./relay.js";
import { toRow } from "./stored_task.js";
import { retryDelay, Table } from "./table.js";

export interface OutboxOptions extends WaitOptions {
  /** The table's name, or "SCHEMA.TABLE". The schema must exist. Default: "mw_outbox". */
  table?: string | undefined;
  /**
   * The option `keyFor` of tasks without their own key. If a relay dies during a submit, another relay can always
   * recover within this time, less a minute. The minimum is "2m". Default: "1h".
   */
  keyFor?: Duration | undefined;
}

export interface RelayOptions {
  /** Stops the relay. The batch in flight gets 5 seconds to finish. */
  signal?: AbortSignal | undefined;
  /** Default: `console`. */
  logger?: RelayLogger | undefined;
}

/** A table in the application's PostgreSQL database. `enqueue` adds a task to it, and `relay` submits the committed tasks. */
export class Outbox {
  readonly #table: Table;
  readonly #keyFor: number;

  private constructor(table: Table, keyFor: number) {
    this.#table = table;
    this.#keyFor = keyFor;
  }

  /** Returns a database's outbox, and creates its table if necessary. The caller remains the owner of the pool. */
  static async open(pool: OutboxPool, options: OutboxOptions = {}): Promise<Outbox> {
    checkPool(pool);
    checkNames(options, ["table", "keyFor", "signal"]);
    const { table: name = "mw_outbox", keyFor = "1h", signal } = options;
    const seconds = toSeconds(keyFor, "keyFor");
    if (seconds < 4 * lease) throw new RangeError(`keyFor must be at least "2m", but is ${keyFor}`);
    const table = new Table(pool, name);
    await table.create(signal);
    return new Outbox(table, seconds);
  }

  /**
   * Is like `client.submit`, but the task is created only if the transaction commits. It does not contact the cluster.
   * It returns the task's idempotency key, which is generated unless an option sets it.
   *
   * A durable function must begin, use and commit the transaction inside one step.
   */
  enqueue(transaction: OutboxTransaction, task: Submittable<void, unknown>): Promise<string>;
  enqueue<Input>(
    transaction: OutboxTransaction,
    task: Submittable<Input, unknown>,
    args: NoInfer<Input & JsonOnly<Input>>,
    options?: TaskOptions,
  ): Promise<string>;
  async enqueue(transaction: OutboxTransaction, task: unknown, args?: unknown, options: TaskOptions = {}): Promise<string> {
    refuseOutsideStep("every replay would repeat an outbox enqueue outside a step: " +
      "move the whole transaction into one job.step, or use job.submit");
    checkTransaction(transaction);
    // Only the database can confirm a transaction: both statements must have the same transaction ID. The first statement
    // starts before any wait, so that a concurrent rollback cannot pass the connection to another caller unnoticed.
    const query = queryOf(transaction);
    const identified = this.#table.transactionId(query);
    const requested = toRequest(task, args, options);
    await Promise.allSettled([identified, requested]);
    const row = toRow(runSubmitHooks(await requested), this.#keyFor);
    if (await this.#table.insert(query, await identified, row)) return row.key;
    throw new TypeError("enqueue is not inside a transaction: pass the client that has run BEGIN, or your ORM's transaction, " +
      "and await the call before the transaction ends");
  }

  /**
   * Returns the ID of the task with a key from `enqueue`. If the task is still in the table, it waits until a relay has
   * submitted the task, and throws if the row has failed. The client must have the same owner as the relays.
   * It throws an `ApiError` with the code "no_task" if the transaction has not committed, or if the task has been deleted.
   */
  async taskId(client: Client, key: string, options: WaitOptions = {}): Promise<string> {
    checkNames(options, ["signal"]);
    if (typeof key !== "string" || key === "") throw new TypeError("the key must be a string that is not empty");
    const transport = transportOf(client);
    for (let pause = pollInterval / 4; ; pause = Math.min(2 * pause, retryDelay)) {
      const row = await this.#table.lastWithKey(key, options.signal);
      if (!row) return (await findByKey(transport, key, options.signal)).id;
      if (row.failed) throw new Error(`outbox row ${row.id} has failed: ${row.error}`);
      await sleep(pause, options.signal);
    }
  }

  /**
   * Submits the committed tasks until the signal aborts. Any number of relays can run concurrently, if their clients have
   * the same owner. A relay logs outages and retries. A row that the cluster rejects stays in the table as failed.
   */
  async relay(client: Client, options: RelayOptions = {}): Promise<void> {
    checkNames(options, ["signal", "logger"]);
    await new Relay(this.#table, transportOf(client), options.logger ?? console).run(options.signal);
  }
}

/** Throws for a pool of `pg`, which can reuse one connection by chance, so that the database would report a transaction. */
function checkTransaction(transaction: unknown): void {
  const { query, totalCount } = Object(transaction) as Partial<Record<string, unknown>>;
  if (typeof query !== "function") {
    throw new TypeError("enqueue needs a transaction with the method query(text, values); an ORM's transaction needs an adapter");
  }
  if (totalCount !== undefined) {
    throw new TypeError("enqueue needs a transaction, not a pool: take a client with pool.connect(), and run BEGIN on it");
  }
}

function transportOf(client: unknown): Transport {
  if (!(client instanceof Client)) throw new TypeError("the client must come from new Client()");
  return Client.transportOf(client);
}
