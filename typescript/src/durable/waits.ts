// Sleeps, receives, selects and results: the calls that can suspend the task.
import { keyIn } from "../client/task_ids.js";
import type * as wire from "../generated/wire.js";
import { type Duration, toSeconds } from "../values/durations.js";
import { decode, textOf } from "../values/json.js";
import { ChildResults } from "./child_results.js";
import type { Execution, Perform } from "./execution.js";
import { type Fields, type Key, labelOf } from "./journal.js";

/** An event that `select` can wait for: a message, the end of a child, or a timer. */
export type SelectCase = { topic: string } | { child: { readonly id: string } } | { after: Duration };

/** Performs a function's waits. A suspension has only one event, so only the waits for results can overlap. */
export class Waits {
  readonly #pending = new Set<Key>();
  readonly #results: ChildResults;

  constructor(private readonly execution: Execution) {
    this.#results = new ChildResults(execution);
  }

  /** Returns the work of a sleep, a receive or a select. */
  prepare(key: Key, fields: Fields): Perform {
    return () => this.#exclusively(key, async () => {
      const reply = await this.execution.poll(key, fields);
      return reply.awaits ? this.execution.suspend(reply) : reply;
    });
  }

  /** Returns the work of waiting for a child. */
  prepareResult(key: Key): Perform {
    return () => this.#exclusively(key, () => this.#results.wait(key));
  }

  async #exclusively(key: Key, wait: () => Promise<wire.JournalEntry>): Promise<wire.JournalEntry> {
    const [other] = this.#pending;
    if (other && (other.kind !== "result" || key.kind !== "result")) {
      throw new Error(`cannot wait for ${labelOf(other)} and ${labelOf(key)} concurrently; await each, or use select`);
    }
    this.#pending.add(key);
    const entry = await wait(); // A wait that suspends the task stays pending.
    this.#pending.delete(key);
    return entry;
  }
}

export function toWireCase(event: SelectCase): wire.JournalCase {
  const keys = Object.keys(event).join();
  if (keys === "topic" && "topic" in event) return { topic: event.topic };
  if (keys === "child" && "child" in event) return { task: idOfChild(event.child) };
  if (keys === "after" && "after" in event) return { seconds: toSeconds(event.after, "after") };
  throw new TypeError("each case of a select must have exactly one of topic, child and after");
}

/** The journal identifies the winner by its ID, and a key can refer to another task in a replay. */
function idOfChild({ id }: { readonly id: string }): string {
  if (keyIn(id) === undefined) return id;
  throw new TypeError(`a select cannot wait for ${id}; pass a child from job.submit, or read the ID with status() in a step`);
}

/** Returns the index of the case that has won a select. The code may have changed since the select began. */
export function findWinner(entry: wire.JournalEntry, cases: wire.JournalCase[]): number {
  const { winner = 0 } = entry;
  const won = entry.cases?.[winner];
  const isSame = (event: wire.JournalCase | undefined): boolean => {
    return event !== undefined && event.topic === won?.topic && event.task === won?.task;
  };
  const index = isSame(cases[winner]) ? winner : cases.findIndex(isSame);
  if (index < 0) throw new Error(`the code lacks the case that has ended "${entry.name}"; restore it, or rename the call`);
  return index;
}

/** Returns an entry's message. `mw send` can send text that is not JSON. */
export function messageOf(entry: wire.JournalEntry): unknown {
  const text = textOf(entry.value);
  try {
    return decode(text, "the message");
  } catch (error) {
    if (error instanceof SyntaxError) return text;
    throw error;
  }
}
