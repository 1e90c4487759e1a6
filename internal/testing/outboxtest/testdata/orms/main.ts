// Tests the TypeScript files of docs/guides/outbox.md, which TestInteropOutbox copies into this folder.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { DevCluster } from "mwqueue/testing";
import { prisma } from "./db.js";
import { outbox, pool, relay } from "./outbox.js";
import { greet } from "./tasks.js";
import * as withDrizzle from "./with-drizzle.js";
import * as withPg from "./with-pg.js";
import * as withPrisma from "./with-prisma.js";

// A duplicate fails at the commit, after its enqueue.
await pool.query("CREATE TABLE users (name TEXT UNIQUE DEFERRABLE INITIALLY DEFERRED)");
for (const [name, { addUser }] of Object.entries({ "drizzle $1": withDrizzle, "pg $1": withPg, "prisma $1": withPrisma })) {
  await addUser(name);
  await assert.rejects(addUser(name));
}
const notATransaction = { query: (text: string, values: string[]) => prisma.$queryRawUnsafe<unknown[]>(text, ...values) };
await assert.rejects(outbox.enqueue(notATransaction, greet, { name: "never" }), /not inside a transaction/);
assert.equal((await pool.query("SELECT FROM mw_outbox")).rowCount, 3);

const cluster = await DevCluster.start();
Object.assign(process.env, cluster.env);
const greeted: string[] = [];
cluster.startWorker([greet.implement(({ name }) => void greeted.push(name))]);
const deadline = AbortSignal.timeout(120_000);
const stopping = new AbortController();
const relaying = relay(stopping.signal);
while (greeted.length < 3) await sleep(20, undefined, { signal: deadline });
assert.deepEqual(greeted.sort(), ["drizzle $1", "pg $1", "prisma $1"]);

stopping.abort();
await relaying;
await cluster.stop();
await pool.end();
