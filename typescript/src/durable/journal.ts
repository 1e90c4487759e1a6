import type * as wire from "../generated/wire.js";
import { storedMasked } from "../values/masking.js";
import { uuidV5 } from "../values/uuid.js";
import type { Attempt } from "../worker/attempt.js";
import type { JournalRoute } from "../worker/journal_queue.js";

/** Identifies a call in all attempts. */
export interface Key {
  kind: wire.JournalEntry["kind"];
  name: string;
  /** The protocol's counter. Names are unique, so it is 1 except in a call with several entries. */
  n?: number;
}

export type Fields = Omit<wire.EntryRequest, "job" | "kind" | "name" | "n" | "durable">;

export const raceName = "(race)";
export const pacedName = "mw: replay at the recorded speed";
export const changedName = "mw: replay with changed code";

/** The names of the steps with which the library records races. */
export const ownNames = [raceName, pacedName, changedName];

/** Reports whether an entry belongs to a call that every replay makes again. */
export function isCall({ kind, name }: wire.JournalEntry): boolean {
  return kind !== "continue" && kind !== "state" && !ownNames.includes(name);
}

/** Reports whether every replay gets the entry's outcome. */
export function isFinal(entry: wire.JournalEntry): boolean {
  return entry.done || (entry.failed === true && !entry.rerun);
}

/** One attempt's access to its task's journal: the loaded entries, the writes and the published state. */
export class Journal {
  /** Whether this attempt has completed a new entry. */
  hasProgressed = false;
  /** Whether a call has failed with the task's cancellation. */
  hasSeenCancellation = false;
  /** Whether new calls must wait for memory. A compensation continues, because its time is limited. */
  mustPause = false;

  readonly #entries = new Map<string, { entry: wire.JournalEntry; position: number }>();
  #nextPosition = 0;
  #lastWrite: Promise<unknown> = Promise.resolve();
  #writtenKeys = new Set<string>();
  #failures = 0; // loaded or stored
  #finalFailures = 0; // how many of them a later `begin` has made final
  #unreachedLastEntry: string | undefined;
  #isReplaying: boolean;
  #heldState: string | undefined;

  private constructor(private readonly attempt: Attempt, readonly listing: wire.JournalListing) {
    for (const entry of listing.entries ?? []) {
      this.#entries.set(textOfKey(entry), { entry, position: this.#nextPosition++ });
      if (entry.failed && !entry.rerun) this.#failures = 1; // After a backoff, such a failure may not be final yet.
      if (entry.kind !== "continue" && !ownNames.includes(entry.name)) this.#unreachedLastEntry = textOfKey(entry);
    }
    this.#isReplaying = this.#unreachedLastEntry !== undefined;
  }

  /** Loads the journal, which fences the task's earlier attempts. */
  static async load(attempt: Attempt): Promise<Journal> {
    const request: wire.JournalRequest = { job: attempt.job.id, durable: true };
    const listing = await post<wire.JournalListing>(attempt, "journal", request);
    listing.entries?.forEach(checkUnmasked);
    return new Journal(attempt, listing);
  }

  /** Whether the function has made the call of the last loaded entry. */
  get hasReachedLastEntry(): boolean {
    return this.#unreachedLastEntry === undefined;
  }

  /** The fields with which a call receives the task's cancellation, if the function has yet to see it. */
  get cancellation(): Fields {
    return this.listing.cancelling && !this.hasSeenCancellation ? { cancel: true } : {};
  }

  /** Reports whether an earlier attempt has written a call's entry. */
  has(key: Key): boolean {
    return this.#entries.has(textOfKey(key));
  }

  /** Returns the keys of the writes that were requested since the previous call of this method. */
  takeWrittenKeys(): Set<string> {
    const keys = this.#writtenKeys;
    this.#writtenKeys = new Set();
    return keys;
  }

  /** Returns the loaded entry of a call that the function makes, with its place in the journal. */
  lookUp(key: Key): { entry: wire.JournalEntry; position: number } | undefined {
    if (textOfKey(key) === this.#unreachedLastEntry) this.#unreachedLastEntry = undefined;
    return this.#entries.get(textOfKey(key));
  }

  /** Returns the place of an outcome that has just been stored. */
  nextPosition(): number {
    return this.#nextPosition++;
  }

  /** Returns a call's idempotency key: the version 5 UUID of its key in the journal's namespace. */
  idempotencyKey(key: Key): string {
    return uuidV5(this.listing.origin ?? "", textOfKey(key));
  }

  /** Posts a request for an entry. Requests are sent one at a time, so replies arrive in the journal's order. */
  async write(key: Key, fields: Fields): Promise<wire.JournalReply> {
    const request: wire.EntryRequest = { job: this.attempt.job.id, n: 1, ...key, durable: true, ...fields };
    const send = async (): Promise<wire.JournalReply> => {
      if (this.attempt.stream) await this.attempt.stream.flush(); // No replay repeats the items before a stored entry.
      return post(this.attempt, "entries", request);
    };
    this.#writtenKeys.add(textOfKey(key));
    const written = this.#lastWrite.then(send, send);
    this.#lastWrite = written;
    const reply = await written;
    checkUnmasked(reply);
    this.mustPause = reply.pause === true && !this.listing.cancelling;
    if (fields.failed) this.#failures++;
    if (reply.done && key.kind !== "state" && !this.#entries.get(textOfKey(key))?.entry.done) this.hasProgressed = true;
    return reply;
  }

  /** Announces a step, a submit or a send, if the protocol requires that. `tries` counts a step's earlier tries. */
  async begin(key: Key, tries: number): Promise<wire.JournalReply | undefined> {
    const failures = this.#failures;
    const { cancellation } = this;
    if (key.kind === "step" && tries === 0 && failures === this.#finalFailures && !cancellation.cancel) return undefined;
    const reply = await this.write(key, { begin: true, ...cancellation });
    if (tries === 0) this.#finalFailures = Math.max(this.#finalFailures, failures);
    return reply;
  }

  /** Stores the function's state. A replay only remembers it, so that readers never see an older state. */
  async publish(state: string): Promise<void> {
    if (this.#isReplaying) this.#heldState = state;
    else await this.write({ kind: "state", name: "latest" }, { value: state });
  }

  /** Stores the last state of the replay. It must precede every call that has no stored outcome. */
  async endReplay(): Promise<void> {
    const state = this.#heldState;
    this.#isReplaying = false;
    this.#heldState = undefined;
    if (state !== undefined) await this.publish(state);
  }
}

/** A master of 1.6.0 masks a secret in a value, instead of refusing the value. */
function checkUnmasked({ masked, kind, name }: wire.JournalEntry): void {
  if (masked) throw new Error(storedMasked(`the value of the ${kind} "${name}"`));
}

export function textOfKey({ kind, name, n = 1 }: Key): string {
  return `${kind}:${name}#${n}`;
}

export function labelOf({ kind, name }: Key): string {
  return kind === "state" ? "publishState" : kind === "continue" ? "continueAsNew" : `the ${kind} "${name}"`;
}

/** The job's signal does not end the request, because the result of a finished step must be stored. */
function post<T>({ host, job }: Attempt, route: JournalRoute, request: object): Promise<T> {
  const body = JSON.stringify(request);
  const path = `${host.path}/${route}`;
  const postAlone = (): Promise<T> => host.transport.json({ method: "POST", path, body, signal: host.leaseSignal });
  return job.journal_calls ? host.journalQueue.perform(route, body, postAlone) : postAlone();
}
