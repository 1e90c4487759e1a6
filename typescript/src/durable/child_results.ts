import { hasCode, TaskError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { Execution } from "./execution.js";
import type { Key } from "./journal.js";
import { describeFailure } from "./stored_errors.js";

const maxCases = 1000;

/** A call that waits for a child. */
interface Awaited {
  key: Key;
  /** The child's ID, or the ID of the task that has resumed it. */
  run: string;
  resolve: (entry: wire.JournalEntry) => void;
  reject: (error: unknown) => void;
}

/**
 * Delivers the results of children as they finish, one at a time. If none has finished, the oldest call suspends the
 * task, and its entry lists the other children, so that any of them wakes the function.
 */
export class ChildResults {
  readonly #awaited = new Set<Awaited>();
  #checked: Awaited | undefined;

  constructor(private readonly execution: Execution) {}

  /** Returns the entry with a child's outcome, or blocks the call. */
  wait(key: Key): Promise<wire.JournalEntry> {
    return new Promise((resolve, reject) => {
      this.#awaited.add({ key, run: key.name, resolve, reject });
      this.execution.resultsSettled ??= this.#settleAll();
    });
  }

  async #settleAll(): Promise<void> {
    try {
      for (let [oldest] = this.#awaited; oldest; [oldest] = this.#awaited) await this.#advance(oldest);
    } catch (error) {
      for (const { reject } of this.#awaited) reject(error);
      this.#awaited.clear();
    }
    this.execution.resultsSettled = undefined;
  }

  /** Delivers the results that are ready. Otherwise it suspends the task, unless another branch adds a child. */
  async #advance(oldest: Awaited): Promise<void> {
    const { execution } = this;
    const { job, connection, signal } = execution.attempt;
    if (job.order_key && oldest !== this.#checked) await connection.checkOrderKey(oldest.key.name, job, signal);
    this.#checked = oldest;

    const alone = await execution.poll(oldest.key, { task: oldest.run });
    const count = this.#awaited.size;
    const others = alone.awaits ? [...this.#awaited].slice(1, 1 + maxCases) : [];
    const reply = others.length > 0 ? await this.#pollWith(oldest, others, alone) : alone;
    if (reply.awaits) {
      await execution.whenIdle();
      if (this.#awaited.size === count) execution.suspend(reply);
    } else if (reply.ready || reply.finished) {
      const finished = new Set(reply.finished);
      if (reply.ready) await this.#read(oldest);
      for (const other of others.filter(({ run }) => finished.has(run))) await this.#read(other);
    } else {
      await this.#deliver(oldest, reply); // The task was cancelled.
    }
  }

  /** A 1.6.0 master refuses the cases, and so does a journal without room for them. */
  async #pollWith(oldest: Awaited, others: Awaited[], alone: wire.JournalReply): Promise<wire.JournalReply> {
    try {
      return await this.execution.poll(oldest.key, { task: oldest.run, cases: others.map(({ run }) => ({ task: run })) });
    } catch (error) {
      if (hasCode(error, "journal_refused")) return alone;
      throw error;
    }
  }

  /** Stores and delivers the outcome of a child that has finished, unless the child was resumed. */
  async #read(child: Awaited): Promise<void> {
    const { execution } = this;
    const { connection, signal } = execution.attempt;
    execution.checkMayWait();
    let fields;
    try {
      fields = { value: await connection.resultText(await connection.watcher.wait({ id: child.run }, signal), signal) };
    } catch (error) {
      execution.checkLive();
      if (!(error instanceof TaskError)) throw error;
      await execution.beforeFailure(child.key);
      const latest = await connection.latestRun(child.key.name, signal);
      if (latest !== child.run) {
        child.run = latest;
        return;
      }
      fields = { failed: true, ...describeFailure(error, (text) => text) };
    }
    await this.#deliver(child, await execution.journal.write(child.key, fields));
  }

  async #deliver(child: Awaited, entry: wire.JournalEntry): Promise<void> {
    this.#awaited.delete(child);
    child.resolve(entry);
    await this.execution.afterDeliveries(); // The outcome can end the function.
  }
}
