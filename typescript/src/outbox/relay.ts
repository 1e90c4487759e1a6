// The relay. internal/ops/outbox/relay.go describes the protocol.
import { randomUUID } from "node:crypto";
import { hasCode } from "../errors.js";
import { onAbort, sleep } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { summarize, toError } from "../values/thrown.js";
import { holderOf, isQueueFull, rejectsTask, submit } from "./cluster.js";
import { decide, lease, type Verdict } from "./recovery.js";
import { hasOwnKey, keyPrefix, parseTask, queueOf, type StoredTask } from "./stored_task.js";
import { claimExpired, type ClaimedRow, retryDelay, type Settlement, type Table } from "./table.js";

export const pollInterval = 0.1;
const stopGrace = 5; // For the batch in flight.

/** Receives a relay's messages. `console` and most logging libraries fit. */
export interface RelayLogger {
  warn(message: string): void;
  /** Receives the messages that need an operator. Default: `warn`. */
  error?(message: string): void;
}

/** A claimed row, and the outcome of its delivery. */
interface Delivery {
  row: ClaimedRow;
  /** A damaged row has no task. */
  task?: StoredTask;
  verdict: Verdict;
  /** With an error, the row stays in the table. */
  error?: Error;
  isFailed?: boolean;
}

type Pending = Delivery & { task: StoredTask };

/** @internal */
export class Relay {
  constructor(private readonly table: Table, private readonly transport: Transport, private readonly logger: RelayLogger) {}

  /** Relays rows until the signal aborts. It logs errors and tries again. */
  async run(stop: AbortSignal | undefined): Promise<void> {
    const working = new AbortController();
    let grace: NodeJS.Timeout | undefined;
    const forget = onAbort(stop, () => {
      grace = setTimeout(() => working.abort(new Error("the relay has stopped")), stopGrace * 1000);
    });
    try {
      while (!stop?.aborted) {
        let pause = retryDelay;
        try {
          pause = (await this.#round(working.signal)) === 0 ? pollInterval : 0;
        } catch (error) {
          this.logger.warn(`cannot relay the outbox; retrying: ${summarize(error)}`);
        }
        if (pause > 0) await sleep(pause, stop).catch(() => undefined);
      }
    } finally {
      forget();
      clearTimeout(grace);
    }
  }

  /** Delivers one batch, and returns its size. */
  async #round(working: AbortSignal): Promise<number> {
    const began = Date.now(); // The wall clock also advances while the machine is suspended.
    const claim = randomUUID();
    let batch: Delivery[] = [];
    let outage: Error | undefined;
    try {
      await withinLease(working, async (signal) => {
        batch = (await this.table.claim(claim, signal)).map(toDelivery);
        if (batch.length > 0) await this.#deliver(claim, batch, began, signal);
      });
    } catch (error) {
      outage = toError(error);
    }
    const postponed = batch.find(({ error, isFailed }) => error && !isFailed);
    if (postponed && !outage) this.logger.warn(`outbox rows postponed: row ${postponed.row.id}: ${postponed.error?.message}`);
    if (outage) for (const each of pendingIn(batch)) each.error = outage;
    if (batch.length > 0) await withinLease(working, (signal) => this.#settle(claim, batch, signal));
    if (outage) throw outage;
    return batch.length;
  }

  /** Stores an outcome in each delivery. If it throws, it has submitted nothing. */
  async #deliver(claim: string, batch: Delivery[], began: number, signal: AbortSignal): Promise<void> {
    const elapsed = (): number => (Date.now() - began) / 1000;
    await holderOf(this.transport, keyPrefix, signal); // This probe keeps an outage from putting every row in doubt.
    const unknown = pendingIn(batch).filter(({ row, task }) => row.age !== undefined || hasOwnKey(task));
    await Promise.all(unknown.map((each) => this.#lookUp(each, signal)));

    const unsent = pendingIn(batch).filter(({ verdict }) => verdict !== "confirm"); // That row keeps its earlier time.
    await this.table.markSent(claim, unsent.map(({ row }) => row), signal);
    if (elapsed() > lease) throw claimExpired();
    await Promise.all(pendingIn(batch).map(async (each) => {
      try {
        await submit(this.transport, each.task, signal);
        each.verdict = "delivered";
      } catch (error) {
        each.error = toError(error);
        each.isFailed = rejectsTask(error);
      }
      const { key, key_for: keyFor = 0 } = each.task.spec;
      if (elapsed() > Math.max(2 * lease, keyFor)) {
        this.#logError(`the relay was frozen during a submit; the task with the key ${JSON.stringify(key)} may exist twice`);
      }
    }));
  }

  /** Sets a delivery's verdict. */
  async #lookUp(delivery: Pending, signal: AbortSignal): Promise<void> {
    const { row, task } = delivery;
    try {
      const holder = await holderOf(this.transport, task.spec.key, signal);
      if (row.age !== undefined) delivery.verdict = decide(task, row.age, row.priorHolder, holder);
      row.priorHolder = holder;
    } catch (error) {
      delivery.error = toError(error);
    }
    if (delivery.verdict === "inDoubt") {
      delivery.error = new Error("in doubt: an earlier submit may have created the task, and its idempotency key has expired");
      delivery.isFailed = true;
    }
  }

  async #settle(claim: string, batch: Delivery[], signal: AbortSignal): Promise<void> {
    for (const { row, error, isFailed } of batch) {
      if (isFailed) this.#logError(`outbox row ${row.id} failed, and stays in the table: ${error?.message}`);
    }
    await this.table.settle(claim, batch.map(toSettlement), signal);
    const fullQueues = batch.flatMap(({ task, error }) => (task && isQueueFull(error) ? [queueOf(task)] : []));
    await this.table.postpone(new Set(fullQueues), signal);
  }

  #logError(message: string): void {
    if (this.logger.error) this.logger.error(message);
    else this.logger.warn(message);
  }
}

function toDelivery(row: ClaimedRow): Delivery {
  const task = parseTask(row.task);
  return task instanceof Error ? { row, verdict: "send", error: task, isFailed: true } : { row, task, verdict: "send" };
}

/** Returns the deliveries that still need a submit. */
function pendingIn(batch: Delivery[]): Pending[] {
  return batch.filter((each): each is Pending => !each.error && each.verdict !== "delivered");
}

function toSettlement({ row, task, error, isFailed = false }: Delivery): Settlement {
  const failureBlocks = !task?.spec.order_continue && !row.orderKey.startsWith("key:");
  const endsTurn = !error || (isFailed && !failureBlocks);
  return { row, error: error?.message, isFailed, isRefused: hasCode(error, "full"), endsTurn };
}

/** Calls a function with a signal that aborts after one lease, or with its parent. */
async function withinLease(parent: AbortSignal, run: (signal: AbortSignal) => Promise<void>): Promise<void> {
  parent.throwIfAborted();
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(new Error(`no response within ${lease} seconds`)), lease * 1000);
  const forget = onAbort(parent, () => controller.abort(parent.reason));
  try {
    await run(controller.signal);
  } finally {
    clearTimeout(timer);
    forget();
  }
}
