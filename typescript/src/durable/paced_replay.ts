import type * as wire from "../generated/wire.js";
import { textOf } from "../values/json.js";
import { changedName, isCall, type Key, pacedName, textOfKey } from "./journal.js";
import type { TimerWatch } from "./timer_watch.js";

/** The step that records a missed entry. Unless `continues` is set, the task must start another attempt. */
interface Verdict {
  key: Key;
  missed: string;
  continues: boolean;
}

/**
 * Finds the races that the journal has not recorded, because the function has made its next call only after the late
 * step. If a replay sets a timer and then misses an entry, the next replay lets the steps around that entry take their
 * recorded time. If that replay misses the entry too, the code has changed.
 */
export class PacedReplay {
  /** The loaded calls that the function has yet to make, and that no verdict of changed code covers. */
  readonly #unreached = new Set<string>();
  /** The paced steps, by the entry that a replay has missed. */
  readonly #paced = new Map<string, Set<string>>();
  readonly #verdicts = { [pacedName]: 0, [changedName]: 0 };
  #hasTimer = false;

  constructor(entries: wire.JournalEntry[], private readonly timers: TimerWatch) {
    const calls: wire.JournalEntry[] = [];
    for (const entry of entries) {
      if (entry.kind === "step" && entry.name === pacedName) {
        this.#verdicts[pacedName]++;
        this.#paced.set(textOf(entry.value), stepsAround(textOf(entry.value), calls));
      } else if (entry.kind === "step" && entry.name === changedName) {
        this.#verdicts[changedName]++;
        this.#paced.delete(textOf(entry.value));
        this.#unreached.clear();
      } else if (isCall(entry) && !entry.rerun) {
        calls.push(entry);
        this.#unreached.add(textOfKey(entry));
      }
    }
  }

  /** Whether the function may have left the recorded path because of a timer. */
  get isInDoubt(): boolean {
    return this.#hasTimer && this.#unreached.size > 0;
  }

  /** Must precede the function. */
  start(): void {
    if (this.#unreached.size > 0) this.timers.add(this);
  }

  /** Ends the search, because the function has ended or has received a new outcome. */
  stop(): void {
    this.#unreached.clear();
    this.timers.delete(this);
  }

  noteTimer(): void {
    this.#hasTimer = true;
    this.timers.delete(this);
  }

  noteCall(key: Key): void {
    if (this.#unreached.delete(textOfKey(key)) && this.#unreached.size === 0) this.stop();
  }

  /** Returns the seconds that a stored outcome must take. */
  durationOf(entry: wire.JournalEntry): number {
    return [...this.#paced.values()].some((steps) => steps.has(textOfKey(entry))) ? Number(entry.took ?? 0) : 0;
  }

  /** Ends the search, and returns the verdict if an entry was missed. The function must have received all stored outcomes. */
  judge(): Verdict | undefined {
    const [missed] = this.#unreached;
    this.stop();
    if (missed === undefined) return undefined;
    const continues = this.#paced.has(missed);
    const name = continues ? changedName : pacedName;
    return { key: { kind: "step", name, n: this.#verdicts[name] + 1 }, missed, continues };
  }
}

/** Returns the steps between the waits before and after an entry. No timer outlasts a suspension. */
function stepsAround(missed: string, calls: wire.JournalEntry[]): Set<string> {
  let steps = new Set<string>();
  let hasPassed = false;
  for (const entry of calls) {
    hasPassed ||= textOfKey(entry) === missed;
    if (entry.kind === "step") steps.add(textOfKey(entry));
    if (["step", "child", "send"].includes(entry.kind)) continue;
    if (hasPassed) break;
    steps = new Set();
  }
  return steps;
}
