import { createHash } from "node:crypto";
import type * as wire from "../generated/wire.js";
import { after, now } from "../values/durations.js";
import { textOf } from "../values/json.js";
import { isFinal, type Journal, type Key, labelOf, raceName, textOfKey } from "./journal.js";

const digestsPerEntry = 300; // They fit into an entry without a blob store.
const patience = 60; // How many seconds longer than the recorded attempt a replay waits for a call.
const remedy = "restore the earlier code, or check which steps have run and submit a new task";

/** The value of a journal entry about a call that has overtaken unfinished calls. */
interface Race {
  call: Key;
  /** Digests of the overtaken calls. An attempt lists a call again only if it has written that call's entry since. */
  overtaken: string[];
  /** The time since the start of the attempt. */
  seconds: number;
}

/** A call that waits until the function has repeated the recorded races, up to and including the index `race`. */
interface Hold {
  race: number;
  /** False for a new call that waits only because an earlier call was released. */
  isOvertaken: boolean;
  /** Whether the recorded attempt had received the call's outcome by now. */
  isOverdue: boolean;
  end: (isReleased: boolean) => void;
}

/**
 * Makes a replay repeat the races between a function's calls and its own timers or I/O.
 *
 * A call that reacts to an outcome needs no record, because a replay delivers the outcomes in order. Any other call
 * may follow a timeout, so the journal records which unfinished calls it has overtaken, before it has an effect.
 * A replay holds those calls until the function has made the overtaking call again.
 */
export class Races {
  readonly #began = now();
  /** The loaded races, oldest first. */
  readonly #races: Race[] = [];
  /** The index of the last race that each overtaken call has lost, by its digest. */
  readonly #lastLost = new Map<string, number>();
  /** The calls of the loaded races that the function has yet to make. */
  readonly #winners = new Set<string>();
  readonly #holds = new Set<Hold>();
  /** The unfinished calls, and whether this attempt has listed them. */
  readonly #unfinished = new Map<string, boolean>();
  #count = 0; // loaded or stored
  #repeated = 0; // the index of the first race whose call the function has not made
  #skipped = -1; // the last race that a released call has not waited for
  #cancelDeadline: (() => void) | undefined;
  #isReacting = false;
  #isClosed = false;
  #recorded: Promise<unknown> = Promise.resolve();

  constructor(private readonly journal: Journal, private readonly refuse: (message: string) => void) {
    this.#load(journal.listing.entries ?? []);
  }

  /** Whether the function has made the calls of all loaded races. */
  get areRepeated(): boolean {
    return this.#repeated === this.#races.length;
  }

  /** Notes that the function makes a call. The call must await the returned promise before it has an effect. */
  start(key: Key): Promise<unknown> {
    const text = textOfKey(key);
    const isKnown = this.#winners.delete(text) || this.journal.has(key);
    if (!this.#isReacting && !isKnown && this.#unfinished.size > 0) this.#record(key);
    if (key.kind !== "state") this.#unfinished.set(text, false);
    this.#beginReaction();
    this.#releaseRepeated();
    return this.#recorded;
  }

  /** Notes that the function receives a call's outcome. */
  finish(key: Key): void {
    this.#unfinished.delete(textOfKey(key));
    this.#beginReaction();
  }

  /**
   * Waits until a call may continue, and returns false if the attempt has ended instead. `stored` is the call's final
   * entry, if it has one.
   */
  async hold(key: Key, stored: wire.JournalEntry | undefined): Promise<boolean> {
    if (this.areRepeated) return true;
    const lost = this.#lastLost.get(digestOf(textOfKey(key))) ?? -1;
    const race = stored ? lost : Math.max(lost, this.#skipped);
    if (race < this.#repeated) return true;
    if (this.#isClosed) return false;
    let cancelTimer = (): void => undefined;
    const isReleased = await new Promise<boolean>((end) => {
      const hold = { race, isOvertaken: lost >= this.#repeated, isOverdue: false, end };
      this.#holds.add(hold);
      if (stored?.took) cancelTimer = after(Number(stored.took), () => this.#onOverdue(hold));
      this.#awaitNextRace();
    });
    cancelTimer();
    return isReleased;
  }

  /** Ends all holds, because the function will not make the calls that they wait for. */
  close(): void {
    this.#isClosed = true;
    this.#cancelDeadline?.();
    for (const hold of this.#holds) this.#end(hold, false);
  }

  /** A listed call has lost every race until its outcome was written. That write can also precede the listing. */
  #load(entries: wire.JournalEntry[]): void {
    if (!this.journal.has({ kind: "step", name: raceName })) return;
    const finished = new Set<string>();
    const open = new Set<string>();
    for (const entry of entries) {
      if (entry.kind === "step" && entry.name === raceName) {
        const race = JSON.parse(textOf(entry.value)) as Race;
        for (const digest of race.overtaken) {
          if (finished.has(digest)) this.#lastLost.set(digest, this.#races.length);
          else open.add(digest);
        }
        this.#races.push(race);
        this.#winners.add(textOfKey(race.call));
      } else if (isFinal(entry)) {
        const digest = digestOf(textOfKey(entry));
        finished.add(digest);
        if (open.delete(digest)) this.#lastLost.set(digest, this.#races.length - 1);
      }
    }
    for (const digest of open) this.#lastLost.set(digest, this.#races.length - 1);
    this.#count = this.#races.length;
  }

  #record(call: Key): void {
    if ([...this.#holds].some(({ isOverdue }) => isOverdue)) {
      return this.refuse(`${labelOf(call)} may follow a timeout that only the replay has had; ${remedy}`);
    }
    const written = this.journal.takeWrittenKeys();
    const unlisted = [...this.#unfinished].filter(([text, isListed]) => !isListed || written.has(text));
    for (const [text] of unlisted) this.#unfinished.set(text, true);
    const digests = unlisted.map(([text]) => digestOf(text));
    do {
      const race: Race = { call, overtaken: digests.splice(0, digestsPerEntry), seconds: Math.ceil(now() - this.#began) };
      const write = this.journal.write({ kind: "step", name: raceName, n: ++this.#count }, { value: JSON.stringify(race) });
      this.#recorded = Promise.all([this.#recorded, write]);
    } while (digests.length > 0);
    this.#recorded.catch(() => undefined); // The call can fail before it awaits the promise.
  }

  /** A reaction lasts until the queue of microtasks is empty, so it includes no timer and no I/O. */
  #beginReaction(): void {
    if (this.#isReacting) return;
    this.#isReacting = true;
    queueMicrotask(() => process.nextTick(() => (this.#isReacting = false)));
  }

  #releaseRepeated(): void {
    const before = this.#repeated;
    const isRepeated = (race: Race | undefined): boolean => race !== undefined && !this.#winners.has(textOfKey(race.call));
    while (isRepeated(this.#races[this.#repeated])) this.#repeated++;
    if (this.#repeated === before) return;
    for (const hold of this.#holds) {
      if (hold.race < this.#repeated) this.#end(hold, true);
    }
    this.#cancelDeadline?.();
    this.#cancelDeadline = undefined;
    this.#awaitNextRace();
  }

  /**
   * A longer hold could fire a timeout of the call's own branch. The last overtaken call keeps waiting, because a timer
   * that began before that call can have ended the race.
   */
  #onOverdue(hold: Hold): void {
    hold.isOverdue = true;
    for (const other of this.#holds) {
      if (other === hold || !other.isOvertaken) continue;
      this.#skipped = Math.max(this.#skipped, hold.race);
      return this.#end(hold, true);
    }
  }

  #awaitNextRace(): void {
    const race = this.#races[this.#repeated];
    if (!race || this.#holds.size === 0) return;
    this.#cancelDeadline ??= after(race.seconds + patience, () => {
      const fact = `an earlier attempt started ${labelOf(race.call)} before another call had finished, as after a timeout`;
      this.refuse(`${fact}, but the replay has not; ${remedy}`);
    });
  }

  #end(hold: Hold, isReleased: boolean): void {
    this.#holds.delete(hold);
    hold.end(isReleased);
  }
}

function digestOf(key: string): string {
  return createHash("sha1").update(key).digest("base64url").slice(0, 8);
}
