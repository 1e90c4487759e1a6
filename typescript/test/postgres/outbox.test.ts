// The outbox on PostgreSQL. TestInteropOutbox runs this file, with the server's socket directory in OUTBOX_POSTGRES.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { after, before, test, type TestContext } from "node:test";
import { build } from "esbuild";
import { beforeSubmit, Client, declareTask, defineTask, Outbox, type OutboxOptions, type TaskOptions } from "mwqueue";
import * as pg from "pg";
import { cluster as dev, serve } from "../support/dev_cluster.js";
import { Daemon, eventually, run, scratch, startCluster } from "../support/processes.js";
import { type Fault, startProxy } from "../support/proxy.js";

const host = process.env.OUTBOX_POSTGRES ?? assert.fail("OUTBOX_POSTGRES is not set; run make interop AREA=Outbox");
const program = join(__dirname, "../programs/outbox.js");
const range = (length: number): number[] => Array.from({ length }, (_, n) => n);

let cluster: Awaited<ReturnType<typeof startCluster>>;
before(async () => {
  cluster = await startCluster(3);
});
after(() => cluster.stop());

/** Returns a new database with an outbox, and a task that no worker runs. */
async function setUp(t: TestContext, config: pg.PoolConfig = {}, options: OutboxOptions = {}) {
  const name = `t${randomBytes(8).toString("hex")}`;
  const creator = new pg.Pool({ host, user: "mw", database: "postgres" });
  await creator.query(`CREATE DATABASE ${name}`);
  await creator.end();
  const db = new pg.Pool({ host, user: "mw", database: name });
  const pool = new pg.Pool({ host, user: "mw", database: name, ...config }).on("error", () => undefined);
  const stopping = new AbortController();
  const relays: Promise<void>[] = [];
  t.after(async () => {
    stopping.abort();
    await Promise.all(relays);
    await Promise.all([db.end(), pool.end()]);
  });
  await db.query('CREATE SCHEMA "order"');

  const outbox = await Outbox.open(pool, options);
  const client = new Client(cluster.user);
  const task = declareTask<number>(name);
  const log = { warnings: [] as string[], errors: [] as string[] };
  const logger = { warn: (text: string) => log.warnings.push(text), error: (text: string) => log.errors.push(text) };
  const transact = async <T>(ending: string, use: (tx: pg.PoolClient) => Promise<T>): Promise<T> => {
    const tx = await db.connect();
    try {
      await tx.query("BEGIN");
      return await use(tx);
    } finally {
      await tx.query(ending);
      tx.release();
    }
  };
  const count = async (where: string): Promise<number> => {
    return (await db.query(`SELECT FROM mw_outbox WHERE ${where}`)).rows.length;
  };
  return {
    name, db, pool, outbox, client, task, log, logger, transact, count,
    env: { PGHOST: host, PGUSER: "mw", PGDATABASE: name, MW_URL: cluster.user.url, MW_TOKEN: cluster.user.token },
    commit: (n: number, options?: TaskOptions) => transact("COMMIT", (tx) => outbox.enqueue(tx, task, n, options)),
    startRelays(via = client, copies = 3): void {
      for (let i = 0; i < copies; i++) relays.push(outbox.relay(via, { signal: stopping.signal, logger }));
    },
    awaitRows: (where: string, wanted: number) => eventually(async () => (await count(where)) === wanted),
    /** Checks the arguments of all tasks, and returns them in submit order. */
    async expect(wanted: number[], handler = name): Promise<number[]> {
      const found: number[] = [];
      for await (const { id } of client.tasks(declareTask<unknown>(handler))) found.unshift((await specOf(id)).payload);
      assert.deepEqual(found.toSorted((a, b) => a - b), wanted);
      return found;
    },
  };
}

type Fixture = Awaited<ReturnType<typeof setUp>>;

function firstMaster(): string {
  return cluster.user.url.split(",")[0] ?? "";
}

async function specOf(id: string) {
  const response = await fetch(`${firstMaster()}/v1/tasks/${id}`, { headers: { authorization: `Bearer ${cluster.user.token}` } });
  return ((await response.json()) as { spec: { payload: number; owner: string; labels?: object } }).spec;
}

/** Returns a client whose requests pass through a proxy. */
async function behindProxy(t: TestContext, faultOf: (path: string) => Fault): Promise<Client> {
  const proxy = await startProxy(firstMaster(), faultOf);
  t.after(proxy.close);
  return new Client({ url: proxy.url, token: cluster.user.token, retryFor: "100ms" });
}

/** Kills a relay's process after the cluster has stored a task, and before the relay gets the response. */
async function killRelay({ db, env }: Fixture): Promise<void> {
  const proxy = await startProxy(firstMaster(), () => undefined, (response) => {
    if (response.includes('"tasks"')) relay.child.kill("SIGKILL");
    return response;
  });
  const relay = new Daemon(process.execPath, [program, "relay"], { ...env, MW_URL: proxy.url });
  assert.equal(await relay.exited, "SIGKILL", relay.output);
  proxy.close();
  const { rowCount } = await db.query("UPDATE mw_outbox SET due_at = 0 WHERE claim <> '' AND sent_at > 0"); // Skips the lease.
  assert.ok(rowCount);
}

test("200 commits and 50 rollbacks give 200 tasks, although the application and the relay are killed five times", async (t) => {
  const f = await setUp(t);
  await f.db.query("CREATE TABLE orders (n INTEGER PRIMARY KEY)");
  for (const stall of [30, 79, 121, 170, 222]) {
    const application = new Daemon(process.execPath, [program, "orders", String(stall)], f.env);
    await application.logged(/stalled/);
    await application.kill();
    await killRelay(f);
  }
  f.startRelays();
  await run(process.execPath, [program, "orders"], f.env);
  await f.awaitRows("TRUE", 0);

  const committed = (await f.db.query<{ n: number }>("SELECT n FROM orders ORDER BY n")).rows.map(({ n }) => n);
  assert.equal(committed.length, 200);
  const ordered = (await f.expect(committed, "ship")).filter((n) => n % 10 === 0);
  assert.deepEqual(ordered, range(25).map((n) => 10 * n));
  assert.deepEqual(f.log, { warnings: [], errors: [] });
});

test("an enqueue outside a transaction inserts nothing", async (t) => {
  const { db, outbox, task, count, transact } = await setUp(t);
  // @ts-expect-error A pool is no transaction.
  await assert.rejects(outbox.enqueue(db, task, 1), /needs a transaction, not a pool/);
  await assert.rejects(outbox.enqueue({ query: (text, values) => db.query(text, values) }, task, 1), /not inside a transaction/);
  const idle = await db.connect();
  await assert.rejects(outbox.enqueue(idle, task, 1), /not inside a transaction/);
  await assert.rejects(Outbox.open(idle as never), /needs a connection pool/);
  await assert.rejects(Outbox.open(new pg.Client({ host }) as never), /needs a connection pool/);
  idle.release();

  // Another branch fails, so the transaction ends between the enqueue's statements.
  let refused: Promise<void> | undefined;
  await transact("ROLLBACK", (tx) => {
    refused = assert.rejects(outbox.enqueue(tx, task, 1), /not inside a transaction/);
    return Promise.resolve();
  });
  await refused;
  assert.equal(await count("TRUE"), 0);
});

test("a savepoint's rollback discards its task, and a slow transaction is not skipped", async (t) => {
  const f = await setUp(t);
  await f.transact("COMMIT", async (tx) => {
    await tx.query("SAVEPOINT inner_part");
    await f.outbox.enqueue(tx, f.task, 0);
    await tx.query("ROLLBACK TO inner_part");
    await f.outbox.enqueue(tx, f.task, 1);
    await f.commit(2);
    f.startRelays();
    await f.awaitRows("TRUE", 0);
    await f.expect([2]);
  });
  await f.awaitRows("TRUE", 0);
  await f.expect([1, 2]);
});

test("a late relay does not duplicate a task", async (t) => {
  const f = await setUp(t);
  await f.commit(1, { unique: f.name });
  await killRelay(f);
  await f.client.task(`key=${f.name}`).cancel(); // This frees the key.
  await f.commit(2);
  await f.commit(3, { key: `${f.name}-free` });
  await f.db.query("UPDATE mw_outbox SET sent_at = 1");
  f.startRelays();
  await f.awaitRows("NOT failed", 0);
  assert.equal(await f.count("error LIKE 'in doubt%'"), 2);
  await f.expect([1]);
  await f.db.query("UPDATE mw_outbox SET failed = FALSE, sent_at = NULL, due_at = 0");
  await f.awaitRows("TRUE", 0);
  await f.expect([1, 2, 3]);
});

test("a relay recovers the rows that a dead relay has not submitted", async (t) => {
  const f = await setUp(t);
  await f.commit(1);
  await f.commit(2, { key: `${f.name}-plain` });
  await f.commit(3, { key: `${f.name}-reserved`, keyFor: "1d" });
  await f.commit(4, { key: `${f.name}-taken` });
  await f.client.submit(f.task, 5, { key: `${f.name}-taken` });
  await f.db.query("UPDATE mw_outbox SET sent_at = due_at - 60000");
  f.startRelays();
  await f.awaitRows("NOT failed", 0);
  await f.expect([1, 2, 3, 5]);
  assert.equal(await f.count("failed"), 1);
  assert.deepEqual(f.log.warnings, []);
});

test("a poison row blocks only its order key", async (t) => {
  const f = await setUp(t);
  const key = f.name;
  await f.commit(-1);
  await f.commit(-1);
  await f.db.query(`UPDATE mw_outbox SET task = CASE id WHEN 1 THEN 'true' ELSE '{"key":"k","newer":1}' END`);
  await f.client.submit(f.task, 0, { key });
  await f.commit(-1, { key });
  await f.commit(0, { key });
  await f.commit(-1, { key, orderKey: `${key}a` });
  await f.commit(1, { orderKey: `${key}a` });
  await f.commit(-1, { key, orderKey: `${key}b`, orderContinue: true });
  await f.commit(2, { orderKey: `${key}b`, orderContinue: true });
  f.startRelays();
  await f.awaitRows("NOT failed", 1);
  assert.equal(await f.count("failed AND error <> ''"), 5);
  assert.equal(f.log.errors.length, 5);
  await f.expect([0, 2]);
  await f.db.query("DELETE FROM mw_outbox WHERE failed");
  await f.awaitRows("TRUE", 0);
  await f.expect([0, 1, 2]);
});

test("waiting rows are parked, and keep their order", async (t) => {
  const f = await setUp(t);
  for (const n of range(70)) await f.commit(n, { orderKey: f.name });
  await f.db.query("UPDATE mw_outbox SET failed = TRUE WHERE id = 1");
  await f.commit(70);
  f.startRelays();
  await f.awaitRows("NOT parked", 1);
  await f.expect([70]);
  await f.db.query("DELETE FROM mw_outbox WHERE id <= 2");
  await f.awaitRows("TRUE", 0);
  assert.deepEqual(await f.expect(range(71).slice(2)), [70, ...range(70).slice(2)]);
});

test("a full queue delays only its rows", async (t) => {
  const f = await setUp(t);
  const queue = f.name;
  await cluster.mw("queue", "set", queue, "--max-waiting=1");
  await eventually(() => f.client.submit(declareTask("filler", { queue })).then(() => false, () => true));
  for (const n of range(140)) await f.commit(n, { queue });
  await f.commit(140, { queue, orderKey: queue });
  await f.commit(141, { orderKey: queue });
  await f.commit(142);
  const stopping = new AbortController();
  const relay = f.outbox.relay(f.client, { signal: stopping.signal, logger: f.logger });
  await f.awaitRows("id = 143", 0);
  stopping.abort();
  await relay;
  await f.expect([142]);
  assert.ok(await f.count("error = '' AND NOT parked"), "no row was postponed without a submit");
  assert.equal(await f.count("failed OR sent_at > 0"), 0);

  await cluster.mw("queue", "set", queue, "--max-waiting=0");
  f.startRelays();
  await f.awaitRows("TRUE", 0);
  const order = await f.expect(range(143));
  assert.ok(order.indexOf(140) < order.indexOf(141));
});

test("keys address tasks, which have the relay's owner and the labels from the enqueue's hooks", async (t) => {
  const f = await setUp(t);
  let hookRuns = 0;
  beforeSubmit(({ handler, labels }) => {
    if (handler === f.name) labels["trace/request"] = String(hookRuns++);
  });
  const own = { key: `${f.name}é"%` };
  const keys = [await f.commit(0), await f.commit(1, own)];
  await assert.rejects(f.outbox.taskId(f.client, own.key, { signal: AbortSignal.timeout(200) }), { name: "TimeoutError" });
  f.startRelays();
  for (const [n, key] of keys.entries()) {
    const { payload, owner, labels } = await specOf(await f.outbox.taskId(f.client, key));
    assert.deepEqual([payload, owner, labels], [n, "alice", { "trace/request": String(n) }]);
  }
  assert.equal(hookRuns, 2);

  const idOf = async (enqueued: Promise<string>): Promise<string> => f.outbox.taskId(f.client, await enqueued);
  await idOf(f.commit(1, own)); // Only its trace differs.
  await assert.rejects(idOf(f.transact("ROLLBACK", (tx) => f.outbox.enqueue(tx, f.task, 2))), { code: "no_task" });
  await assert.rejects(idOf(f.commit(3, own)), /outbox row \d+ has failed: .*key/);
  const unique = { unique: f.name, join: true };
  assert.equal(await idOf(f.commit(4, unique)), await idOf(f.commit(5, unique)));
  await assert.rejects(idOf(f.commit(6, { unique: f.name })), /has failed/);
  await f.client.submit(f.task, 7, { key: `${f.name}-kept` }).then((task) => task.cancel());
  await assert.rejects(idOf(f.commit(8, { unique: `${f.name}-kept`, join: true })), /has failed/);
  await f.expect([0, 1, 4, 7]);
});

test("outages, proxies and wrong tokens neither fail nor lose a row", async (t) => {
  const page = (status: number, body = "<html></html>"): Fault => ({ status, body });
  const faults: [string, Fault][] = [
    ["/v1", "unavailable"], ["/v1", page(404)], ["/v1", page(200, "{}")],
    ["/v1/specs", page(200, "{}")], ["/v1/specs", page(403)], ["/v1/specs", "lose the response"],
  ];
  await Promise.all([...faults, undefined].map(async (each) => {
    const f = await setUp(t);
    const [prefix = "", fault] = each ?? [];
    const faultOf = (path: string): Fault => (path.startsWith(prefix) ? fault : undefined);
    const broken = fault ? await behindProxy(t, faultOf) : new Client(cluster.worker);
    await f.commit(1);
    const stopping = new AbortController();
    const relay = f.outbox.relay(broken, { signal: stopping.signal, logger: f.logger });
    await f.awaitRows("error <> ''", 1);
    stopping.abort();
    await relay;
    assert.equal(await f.count("NOT failed"), 1);
    assert.ok(f.log.warnings.length > 0);

    await f.db.query("UPDATE mw_outbox SET due_at = 0");
    f.startRelays(await behindProxy(t, () => "replace an error"), 1);
    await f.awaitRows("TRUE", 0);
    await f.expect([1]);
  }));
});

test("a relay survives the loss of its database connections", async (t) => {
  const sockets = new Set<Socket>();
  let cuts = 0;
  const forwarder = createServer((inner) => {
    const outer = connect(join(host, ".s.PGSQL.5432"));
    for (const socket of [inner, outer]) sockets.add(socket.on("error", () => undefined));
    inner.on("data", (data) => {
      if (!data.includes("DELETE FROM") || cuts++ > 0) return;
      for (const socket of sockets) socket.destroy();
    });
    inner.pipe(outer).pipe(inner);
  });
  await once(forwarder.listen(0, "127.0.0.1").unref(), "listening");
  const f = await setUp(t, { host: "127.0.0.1", port: (forwarder.address() as AddressInfo).port });
  await f.commit(1);
  f.startRelays(f.client, 1);
  await eventually(() => f.log.warnings.length > 0);
  await f.db.query("UPDATE mw_outbox SET due_at = 0");
  await f.awaitRows("TRUE", 0);
  await f.expect([1]);
  assert.match(f.log.warnings.join("\n"), /^cannot relay the outbox; retrying: .*$/);
});

test("a relay works with one connection, a strict isolation level, and any parser for BIGINT", async (t) => {
  for (const parse of [Number, BigInt]) {
    const getTypeParser = (id: number): unknown => (id === 20 ? parse : pg.types.getTypeParser(id));
    const options = "-c default_transaction_isolation=serializable";
    const f = await setUp(t, { max: 1, options, types: { getTypeParser } });
    await f.db.query(`ALTER TABLE mw_outbox ALTER id RESTART 9007199254740993;
      CREATE TABLE levels (level TEXT);
      CREATE FUNCTION note_level() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO levels VALUES (current_setting(''transaction_isolation'')); RETURN NULL; END';
      CREATE TRIGGER note_level AFTER UPDATE OR DELETE ON mw_outbox EXECUTE FUNCTION note_level()`);
    for (const n of range(3)) await f.commit(n, { orderKey: f.name });
    f.startRelays();
    await f.awaitRows("TRUE", 0);
    assert.deepEqual(await f.expect([0, 1, 2]), [0, 1, 2]);
    assert.deepEqual((await f.db.query("SELECT DISTINCT level FROM levels")).rows, [{ level: "read committed" }]);
  }
});

test("concurrent processes open a table in another schema, and an application needs only INSERT", async (t) => {
  const f = await setUp(t, {}, { table: "order.jobs" });
  await Promise.all(range(5).map(() => Outbox.open(f.pool, { table: "order.other" })));
  await assert.rejects(Outbox.open(f.pool, { table: "missing.jobs" }), /schema "missing" does not exist/);
  await assert.rejects(Outbox.open(f.pool, { table: "Jobs; --" }), /use TABLE or SCHEMA.TABLE/);
  await assert.rejects(Outbox.open(f.pool, { keyFor: "1m" }), /at least "2m"/);
  await f.db.query(`CREATE ROLE ${f.name}; GRANT USAGE ON SCHEMA "order" TO ${f.name};
    GRANT INSERT ON "order".jobs TO ${f.name}`);
  const key = await f.transact("COMMIT", async (tx) => {
    await tx.query(`SET LOCAL ROLE ${f.name}`);
    return f.outbox.enqueue(tx, f.task, 1);
  });
  f.startRelays();
  await f.outbox.taskId(f.client, key);
  await f.expect([1]);
});

test("large arguments need a blob store, and otherwise fail only their row", async (t) => {
  const measure = defineTask("measure", {}, (text: string) => text.length);
  const large = randomBytes(2 << 20).toString("hex");
  serve(t, [measure]);
  const withStore = await setUp(t);
  const key = await withStore.transact("COMMIT", (tx) => withStore.outbox.enqueue(tx, measure, large));
  withStore.startRelays(dev.client);
  assert.equal(await dev.client.task(await withStore.outbox.taskId(dev.client, key)).result(), large.length);

  const f = await setUp(t);
  await f.transact("COMMIT", (tx) => f.outbox.enqueue(tx, measure, large));
  await f.commit(1);
  f.startRelays();
  await f.awaitRows("NOT failed", 0);
  await f.expect([1]);
  assert.match(f.log.errors.join("\n"), /^outbox row 1 failed.*too large/);
});

test("a bundled relay delivers rows, and exits after its signal", async (t) => {
  const f = await setUp(t);
  const outfile = join(scratch, "relay.cjs");
  await build({ entryPoints: [program], outfile, bundle: true, minify: true, platform: "node", external: ["pg-native"] });
  const relay = new Daemon(process.execPath, [outfile, "relay"], f.env);
  await f.outbox.taskId(f.client, await f.commit(1));
  relay.child.kill("SIGTERM");
  assert.deepEqual([await relay.exited, relay.output], [0, ""]);
});
