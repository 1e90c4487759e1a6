// The interfaces to the application's PostgreSQL driver.
import { onAbort } from "../http/abort.js";

/** An open PostgreSQL transaction. A client of `pg` fits after its `BEGIN`. */
export interface OutboxTransaction {
  /** Runs a statement, and returns its rows as objects, or `{ rows }`. An enqueue uses $1, $2 and so on once each, in order. */
  query(text: string, values: string[]): PromiseLike<{ rows: unknown[] } | unknown[]>;
  /** This property makes a pool of `pg` a type error. */
  readonly totalCount?: never;
}

/** A PostgreSQL connection pool, such as a `Pool` of `pg`. */
export interface OutboxPool {
  connect(): PromiseLike<PooledConnection>;
}

interface PooledConnection extends OutboxTransaction {
  /** Returns the connection to its pool, or closes it if it is broken. */
  release(isBroken?: boolean): void;
  on?(event: "error", listener: () => void): unknown;
  off?(event: "error", listener: () => void): unknown;
}

/** Runs a statement. Applications change how their driver parses BIGINT, so statements return such columns as text. */
export type Query = <Row>(text: string, ...values: string[]) => Promise<Row[]>;

export function queryOf(transaction: OutboxTransaction): Query {
  return async <Row>(text: string, ...values: string[]) => {
    const result = await transaction.query(text, values);
    const rows: unknown = Array.isArray(result) ? result : (result as { rows?: unknown } | undefined)?.rows;
    if (!Array.isArray(rows)) throw new TypeError("the method query must return an array of rows, or { rows }");
    return rows as Row[];
  };
}

/**
 * Calls a function in a transaction of its own, and commits unless it throws. It leaves no state in the session, so it
 * works through PgBouncer. At a stricter level than READ COMMITTED, concurrent relays would abort each other.
 */
export async function inTransaction<T>(
  pool: OutboxPool,
  signal: AbortSignal | undefined,
  run: (query: Query) => Promise<T>,
): Promise<T> {
  const connection = await connect(pool, signal);
  const query: Query = (text, ...values) => untilAborted(signal, () => queryOf(connection)(text, ...values));
  const ignore = (): void => undefined;
  connection.on?.("error", ignore); // Without a listener, pg ends the process if it loses a borrowed connection.
  let isBroken = false;
  try {
    await query("BEGIN ISOLATION LEVEL READ COMMITTED");
    const result = await run(query);
    await query("COMMIT");
    return result;
  } catch (error) {
    await query("ROLLBACK").catch(() => (isBroken = true));
    throw error;
  } finally {
    connection.release(isBroken);
    connection.off?.("error", ignore);
  }
}

/** Throws unless a value is a pool. A relay on the application's own connection would see uncommitted rows. */
export function checkPool(pool: unknown): asserts pool is OutboxPool {
  const { connect, release, connectionParameters } = Object(pool) as Record<string, unknown>;
  if (typeof connect !== "function" || release || connectionParameters) throw notAPool();
}

function notAPool(): TypeError {
  return new TypeError("an outbox needs a connection pool, such as new pg.Pool(), and not a single client or an ORM");
}

async function connect(pool: OutboxPool, signal: AbortSignal | undefined): Promise<PooledConnection> {
  signal?.throwIfAborted();
  const connecting = Promise.resolve(pool.connect());
  const connection = await untilAborted(signal, () => connecting).catch((error: unknown) => {
    connecting.then((late) => late.release()).catch(() => undefined);
    throw error;
  });
  if (typeof (connection as Partial<PooledConnection> | undefined)?.release !== "function") throw notAPool();
  return connection;
}

/** Stops waiting for a driver's call when the signal aborts. */
function untilAborted<T>(signal: AbortSignal | undefined, call: () => Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const forget = onAbort(signal, () => reject(signal?.reason as Error));
    void call().then(resolve, reject).finally(forget);
  });
}
