// An application with an outbox. The variables of libpq select the database. The argument selects what it does:
//
//   relay            relays until SIGTERM
//   orders [STALL]   commits the missing 200 orders and rolls back 50; it stalls before it ends the transaction STALL
//   enqueue JSON     commits [name, args, options] triples, and prints their keys
//   find KEY         prints the ID of an enqueued task
import { Client, declareTask, Outbox, type TaskOptions } from "mwqueue";
import { Pool, type PoolClient } from "pg";

const pool = new Pool({ allowExitOnIdle: true }).on("error", console.warn);
const [command = "", argument = ""] = process.argv.slice(2);

async function relay(outbox: Outbox): Promise<void> {
  const stopping = new AbortController();
  process.once("SIGTERM", () => stopping.abort());
  await outbox.relay(new Client(), { signal: stopping.signal });
}

async function orders(outbox: Outbox, tx: PoolClient): Promise<void> {
  const ship = declareTask<number>("ship");
  const { rows } = await tx.query<{ next: number }>("SELECT COALESCE(MAX(n) + 1, 0) AS next FROM orders");
  for (let n = rows[0]?.next ?? 0; n < 250; n++) {
    await tx.query("BEGIN");
    await tx.query("INSERT INTO orders (n) VALUES ($1)", [n]);
    await outbox.enqueue(tx, ship, n, n % 10 === 0 ? { orderKey: "tens" } : {});
    if (String(n) === argument) await new Promise(() => console.log("stalled"));
    await tx.query(n % 5 === 4 ? "ROLLBACK" : "COMMIT");
  }
}

async function enqueue(outbox: Outbox, tx: PoolClient): Promise<void> {
  await tx.query("BEGIN");
  for (const [name, args, options] of JSON.parse(argument) as [string, unknown, TaskOptions][]) {
    console.log(JSON.stringify(await outbox.enqueue(tx, declareTask<unknown>(name), args, options)));
  }
  await tx.query("COMMIT");
}

void Outbox.open(pool).then(async (outbox) => {
  if (command === "relay") return relay(outbox);
  if (command === "find") return console.log(await outbox.taskId(new Client(), argument));
  const tx = await pool.connect();
  await (command === "orders" ? orders : enqueue)(outbox, tx);
  tx.release();
});
