// The outbox table. Go's relays share it, so the statements match those in internal/ops/outbox, which explains them.
import { now } from "../values/durations.js";
import { inTransaction, type OutboxPool, type Query } from "./database.js";
import { lease } from "./recovery.js";
import { type NewRow, parseTask, queueOf, startOfTask } from "./stored_task.js";

/** For how many seconds a row is postponed after a temporary error. */
export const retryDelay = 2;

const batchRows = 64;
const parkBatch = 10_000;
const postponeBatch = 500;
const nameSyntax = /^(?:([a-z_][a-z0-9_]{0,62})\.)?([a-z_][a-z0-9_]{0,49})$/;

/** Unix milliseconds on the database's clock, which all relays share. */
const clock = "CAST(EXTRACT(EPOCH FROM statement_timestamp()) * 1000 AS BIGINT)";
const lock = "FOR UPDATE SKIP LOCKED";

/** A row that a relay has leased. */
export interface ClaimedRow {
  id: string;
  task: string;
  orderKey: string;
  /** The seconds since an earlier submit began, if that submit may have taken effect. */
  age: number | undefined;
  /** The task that had the key before that submit. */
  priorHolder: string;
}

/** What happens to a claimed row. */
export interface Settlement {
  row: ClaimedRow;
  /** Without an error, the row is deleted. */
  error: string | undefined;
  isFailed: boolean;
  /** The submit had no effect. */
  isRefused: boolean;
  /** The next row of the order key can follow. */
  endsTurn: boolean;
}

export class Table {
  readonly #table: string;
  readonly #indexPrefix: string;
  readonly #dueRows: string;
  readonly #isFirst: string;
  #nextUnpark = 0;

  constructor(private readonly pool: OutboxPool, name: unknown) {
    const [, schema, table] = (typeof name === "string" && nameSyntax.exec(name)) || [];
    if (!table) {
      throw new TypeError(`the table name is ${JSON.stringify(name)}; use TABLE or SCHEMA.TABLE in lower-case letters, ` +
        "digits and underscores, with up to 50 characters in TABLE");
    }
    this.#table = schema ? `"${schema}"."${table}"` : `"${table}"`;
    this.#indexPrefix = table;
    this.#dueRows = `FROM ${this.#table} AS r WHERE NOT failed AND NOT parked AND due_at <= ${clock}`;
    this.#isFirst = `(order_key = '' OR id = (SELECT MIN(id) FROM ${this.#table} WHERE order_key = r.order_key))`;
  }

  /** Creates the table if it does not exist. An existing table needs no privilege to create tables. */
  async create(signal: AbortSignal | undefined): Promise<void> {
    const table = this.#table;
    const checkColumns = `SELECT id, task, order_key, due_at, claim, sent_at, prior_holder, parked, failed, error
      FROM ${table} LIMIT 0`;
    const exists = (): Promise<boolean> => this.#query(signal, checkColumns).then(() => true, () => false);
    if (await exists()) return;
    try {
      await inTransaction(this.pool, signal, async (query) => {
        await query(`CREATE TABLE IF NOT EXISTS ${table} (
          id           BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
          task         TEXT NOT NULL,
          order_key    TEXT NOT NULL,
          due_at       BIGINT NOT NULL,
          claim        TEXT NOT NULL DEFAULT '',
          sent_at      BIGINT,
          prior_holder TEXT NOT NULL DEFAULT '',
          parked       BOOLEAN NOT NULL DEFAULT FALSE,
          failed       BOOLEAN NOT NULL DEFAULT FALSE,
          error        TEXT NOT NULL DEFAULT '')`);
        await query(checkColumns);
        const createIndex = `CREATE INDEX IF NOT EXISTS ${this.#indexPrefix}`;
        await query(`${createIndex}_due ON ${table} (due_at, id) WHERE NOT failed AND NOT parked`);
        await query(`${createIndex}_parked ON ${table} (order_key) WHERE parked`);
        await query(`${createIndex}_order ON ${table} (order_key, id)`);
      });
    } catch (error) {
      if (!(await exists())) throw error; // Another process may have created the table concurrently.
    }
  }

  /** Returns the ID of the transaction in which the query runs. */
  async transactionId(query: Query): Promise<string> {
    const [row] = await query<{ id?: unknown }>("SELECT CAST(txid_current() AS TEXT) AS id");
    if (typeof row?.id !== "string") throw new TypeError("the method query must return the statement's rows as objects");
    return row.id;
  }

  /** Inserts a row only if the query runs in the given transaction, and reports whether it did. */
  async insert(query: Query, transactionId: string, { task, orderKey }: NewRow): Promise<boolean> {
    const inserted = await query(`INSERT INTO ${this.#table} (task, order_key, due_at)
      SELECT $1, $2, ${clock} WHERE CAST(txid_current() AS TEXT) = $3 RETURNING 1 AS inserted`, task, orderKey, transactionId);
    return inserted.length > 0;
  }

  /** Returns the newest committed row with an idempotency key. */
  async lastWithKey(key: string, signal: AbortSignal | undefined) {
    const statement = `SELECT CAST(id AS TEXT) AS id, failed, error FROM ${this.#table} AS r
      WHERE substr(task, 1, length(CAST($1 AS TEXT))) = $1 ORDER BY r.id DESC LIMIT 1`;
    const [row] = await this.#query<{ id: string; failed: boolean; error: string }>(signal, statement, startOfTask(key));
    return row;
  }

  /** Leases the next rows. Only the oldest row of each order key is due. */
  async claim(claim: string, signal: AbortSignal): Promise<ClaimedRow[]> {
    if (!(await this.#prepareClaim(signal))) return [];
    const rows = await this.#query<Omit<ClaimedRow, "age"> & { age: string | null }>(signal, `
      WITH due AS MATERIALIZED (SELECT id ${this.#dueRows} AND ${this.#isFirst} ORDER BY due_at, id LIMIT ${batchRows} ${lock})
      UPDATE ${this.#table} SET claim = $1, due_at = ${clock} + ${lease * 1000} WHERE id IN (SELECT id FROM due)
      RETURNING CAST(id AS TEXT) AS id, task, order_key AS "orderKey", CAST(${clock} - sent_at AS TEXT) AS age,
        prior_holder AS "priorHolder"`, claim);
    return rows.map((row) => ({ ...row, age: row.age === null ? undefined : Number(row.age) / 1000 }));
  }

  /** Parks the rows that wait behind another row of their order key, and reports whether any row is due. */
  async #prepareClaim(signal: AbortSignal): Promise<boolean> {
    await this.#unparkStranded(signal);
    const [counts] = await this.#query<{ due: string; first: string }>(signal, `
      SELECT CAST(COUNT(*) AS TEXT) AS due, CAST(COUNT(CASE WHEN ${this.#isFirst} THEN 1 END) AS TEXT) AS first
      FROM (SELECT id, order_key ${this.#dueRows} ORDER BY due_at, id LIMIT ${batchRows}) AS r`);
    if (counts?.due === counts?.first) return counts?.due !== "0";
    const park = `WITH behind AS MATERIALIZED (
        SELECT id ${this.#dueRows} AND NOT ${this.#isFirst} ORDER BY due_at, id LIMIT ${parkBatch} ${lock})
      UPDATE ${this.#table} SET parked = TRUE WHERE id IN (SELECT id FROM behind) RETURNING 1`;
    for (;;) {
      const parked = await this.#query(signal, park);
      if (parked.length < parkBatch) return true;
    }
  }

  /** Releases the parked rows whose predecessor was deleted by hand, or while they were being parked. */
  async #unparkStranded(signal: AbortSignal): Promise<void> {
    if (now() < this.#nextUnpark) return;
    const table = this.#table;
    await this.#query(signal, `UPDATE ${table} SET parked = FALSE WHERE id IN (
      WITH RECURSIVE waiting (name) AS (
        SELECT MIN(order_key) FROM ${table} WHERE parked UNION ALL
        SELECT (SELECT MIN(order_key) FROM ${table} WHERE parked AND order_key > name) FROM waiting WHERE name IS NOT NULL),
      heads (head) AS (SELECT (SELECT MIN(id) FROM ${table} WHERE order_key = name) FROM waiting WHERE name IS NOT NULL)
      SELECT head FROM heads WHERE (SELECT parked FROM ${table} WHERE id = head))`);
    this.#nextUnpark = now() + retryDelay;
  }

  /** Records that the rows are about to be submitted. It throws if another relay has claimed any of them. */
  async markSent(claim: string, rows: ClaimedRow[], signal: AbortSignal): Promise<void> {
    if (rows.length === 0) return;
    const holders = JSON.stringify(Object.fromEntries(rows.map((row) => [row.id, row.priorHolder])));
    await inTransaction(this.pool, signal, async (query) => {
      const marked = await query(`UPDATE ${this.#table}
        SET sent_at = ${clock}, prior_holder = CAST(CAST($1 AS TEXT) AS JSONB) ->> CAST(id AS TEXT)
        WHERE ${hasIdIn(rows)} AND claim = $2 RETURNING 1`, holders, claim);
      if (marked.length < rows.length) throw claimExpired();
    });
  }

  /** Deletes the delivered rows, and releases the other rows with their errors. */
  async settle(claim: string, settlements: Settlement[], signal: AbortSignal): Promise<void> {
    const table = this.#table;
    await inTransaction(this.pool, signal, async (query) => {
      for (const { row, error, isFailed, isRefused, endsTurn } of settlements) {
        if (endsTurn && row.orderKey !== "") {
          await query(`UPDATE ${table} SET parked = FALSE
            WHERE id = (SELECT MIN(id) FROM ${table} WHERE order_key = $1 AND id > $2)`, row.orderKey, row.id);
        }
        if (error === undefined) continue;
        await query(`UPDATE ${table} SET claim = '', due_at = ${clock} + ${retryDelay * 1000}, failed = ${isFailed},
            error = $1, order_key = $2, sent_at = ${isRefused ? "NULL" : "sent_at"}
          WHERE id = $3 AND claim = $4`, error.replaceAll("\0", ""), endsTurn ? "" : row.orderKey, row.id, claim);
      }
      const delivered = settlements.filter(({ error }) => error === undefined).map(({ row }) => row);
      if (delivered.length > 0) await query(`DELETE FROM ${table} WHERE ${hasIdIn(delivered)}`);
    });
  }

  /** Delays the due rows of full queues, so that other queues' rows need not wait until each of them is rejected. */
  async postpone(queues: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    const unsentRows = `${this.#dueRows} AND sent_at IS NULL`; // Other rows need a lookup before their keys expire.
    for (let after = "0"; queues.size > 0; ) {
      const page = await this.#query<{ id: string; task: string }>(signal, `
        SELECT CAST(id AS TEXT) AS id, task ${unsentRows} AND id > $1 ORDER BY r.id LIMIT ${postponeBatch}`, after);
      const rows = page.filter((row) => {
        const task = parseTask(row.task);
        return !(task instanceof Error) && queues.has(queueOf(task));
      });
      if (rows.length > 0) {
        await this.#query(signal, `WITH waiting AS MATERIALIZED (SELECT id ${unsentRows} AND ${hasIdIn(rows)} ${lock})
          UPDATE ${this.#table} SET due_at = ${clock} + ${retryDelay * 1000} WHERE id IN (SELECT id FROM waiting)`);
      }
      const last = page[postponeBatch - 1];
      if (!last) return;
      after = last.id;
    }
  }

  #query<Row>(signal: AbortSignal | undefined, statement: string, ...values: string[]): Promise<Row[]> {
    return inTransaction(this.pool, signal, (query) => query<Row>(statement, ...values));
  }
}

export function claimExpired(): Error {
  return new Error("the relay's claim has expired");
}

function hasIdIn(rows: { id: string }[]): string {
  return `id IN (${rows.map(({ id }) => BigInt(id)).join()})`;
}
