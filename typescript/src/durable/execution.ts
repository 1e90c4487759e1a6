/** @internal This keeps the declarations independent of Node's types. */
import { AsyncLocalStorage } from "node:async_hooks";
import { enclosingJob } from "../client/enclosing_job.js";
import { CancelledError, hasCode, UnavailableError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { onAbort, sleep } from "../http/abort.js";
import { formatSeconds, now } from "../values/durations.js";
import type { Attempt, Ending } from "../worker/attempt.js";
import { isTemporary } from "../worker/retries.js";
import { CallPromise } from "./call_promise.js";
import { type Fields, isFinal, type Journal, type Key, labelOf, ownNames, textOfKey } from "./journal.js";
import { PacedReplay } from "./paced_replay.js";
import { Races } from "./races.js";
import { ReplayOrder } from "./replay_order.js";
import { errorOf } from "./stored_errors.js";
import { StreamReplay } from "./stream_replay.js";
import { TimerWatch } from "./timer_watch.js";

/** The ending of a function that waits for room in the servers' memory budget. The replay continues its other waits. */
const pause: Ending = { outcome: "snoozed", awaits: "step:mw: memory budget#1", retry_after: "87600h" };

/** Unwinds the library's side of a call whose promise must never settle. */
export class Blocked extends Error {}

/** @internal The step whose function the caller belongs to. In the rest of a durable function, it has no name. */
export const stepStorage = new AsyncLocalStorage<{ execution: Execution; name?: string; try?: number }>();

const timers = new TimerWatch(() => {
  const { execution, name } = stepStorage.getStore() ?? {};
  if (name === undefined) execution?.pacing.noteTimer();
});

/** Fails the task and throws, if the caller belongs to a durable function but to none of its steps. */
export function refuseOutsideStep(message: string): void {
  const { execution, name } = stepStorage.getStore() ?? {};
  if (execution && name === undefined && execution.attempt === enclosingJob()) throw execution.refuse(message);
}

/** Runs a call that has no stored outcome, and returns its final entry. */
export type Perform = (loaded: wire.JournalEntry | undefined) => Promise<wire.JournalEntry>;

/** What the function receives from a call. */
export type Settlement<T> = { value: T } | { error: Error };

/**
 * One attempt of a durable function. It tracks the function's calls, and decides how the attempt ends.
 *
 * A call that cannot finish in this attempt returns a promise that never settles, so no `catch` or `finally` sees a
 * suspension. The attempt ends when no call is active, and the function has either returned or is blocked in a call.
 */
export class Execution {
  readonly items: StreamReplay;
  readonly pacing: PacedReplay;
  readonly #order = new ReplayOrder();
  readonly #races: Races;
  readonly #names = new Set(ownNames);
  readonly #unfinished = new Set<Key>();
  readonly #suspensions: { reply: wire.JournalReply; at: number }[] = [];
  readonly #failures: { key: Key; promise: { isAwaited: boolean }; error: Error }[] = [];
  /** The active calls that a failure waits for. Results are not among them; see `resultsSettled`. */
  readonly #working = new Set<Key>();
  #pathChecked: Promise<void> | undefined;
  #idle: Promise<void> | undefined;
  #onIdle: () => void = () => undefined;
  #active = 0;
  #isBlocked = false;
  #isPaused = false;
  #runningSteps = 0;
  #returned: Ending | undefined;
  /** The ending after a fault. It overrides everything that the function does. */
  #halt: Ending | undefined;
  #isOver = false;
  #onQuiet: () => void = () => undefined;

  /** Resolves when each awaited result has been delivered or has blocked. It is undefined if no result is awaited. */
  resultsSettled: Promise<void> | undefined;

  constructor(readonly attempt: Attempt, readonly journal: Journal) {
    this.items = new StreamReplay(attempt, journal.listing);
    this.pacing = new PacedReplay(journal.listing.entries ?? [], timers);
    this.#races = new Races(journal, (message) => this.refuse(message));
  }

  /** Calls the function, and returns the attempt's ending. */
  async run(callFunction: () => Promise<Ending>): Promise<Ending> {
    const forget = onAbort(this.attempt.signal, () => this.#races.close());
    this.pacing.start();
    await new Promise<void>((resolve) => {
      this.#onQuiet = resolve;
      void stepStorage.run({ execution: this }, callFunction).then((ending) => {
        this.#returned = ending;
        this.#races.close();
        this.#endIfQuiet();
      });
    });
    forget();
    this.pacing.stop();
    this.#races.close();
    const ending = await this.#conclude().catch((error: unknown) => endingAfter(this.attempt, error));
    if (!this.#halt) this.items.end(ending, this.journal.hasProgressed);
    return { ...ending, progressed: this.journal.hasProgressed };
  }

  /** Replays or performs a call, and converts its entry. `prepare` validates the arguments, and returns the work. */
  call<T>(key: Key, prepare: () => Perform, convert: (entry: wire.JournalEntry) => Settlement<T>): Promise<T> {
    return this.callInParts(key, () => [prepare()], convert);
  }

  /** Like `call`, with one entry per part. The parts run in order until one fails, and the last conversion is the result. */
  callInParts<T>(key: Key, prepare: () => Perform[], convert: (entry: wire.JournalEntry) => Settlement<T>): Promise<T> {
    return this.track(key, async (started) => {
      this.#claimName(key);
      let settlement!: Settlement<T>;
      for (const [i, perform] of prepare().entries()) {
        const entry = await this.#resolve({ ...key, n: i + 1 }, perform, started);
        this.checkLive();
        this.journal.hasSeenCancellation ||= entry.cancelled === true;
        const error = errorOf(entry);
        if (error) return { error };
        settlement = convert(entry);
      }
      return settlement;
    });
  }

  /**
   * Runs the library's side of a call, which must await `started` before it has an effect.
   * Only a returned error reaches the function; a thrown error ends the attempt.
   */
  track<T>(key: Key, work: (started: Promise<unknown>) => Promise<Settlement<T>>): Promise<T> {
    const step = stepStorage.getStore();
    if (step?.execution === this && step.name !== undefined) { // The step could never finish if this call blocked.
      const error = this.refuse(`the step "${step.name}" calls ${labelOf(key)}; move that call out of the step`);
      return CallPromise.of((_, reject) => reject(error));
    }
    const refuseRace = (): void => {
      const remedy = "race children, messages and timers with select, and put any other race or timeout inside a step";
      this.refuse(`${labelOf(key)} is in a Promise.race or Promise.any, which a replay cannot repeat; ${remedy}`);
    };
    const promise: CallPromise<T> = CallPromise.of<T>((resolve, reject) => {
      // A branch that the function has not awaited continues after a success, which would otherwise hide missing work.
      if (this.#isOver || (this.#returned && this.#returned.outcome !== "done")) return;
      this.#active++;
      this.#unfinished.add(key);
      if (key.kind !== "result") this.#working.add(key);
      const settle = (outcome: Settlement<T>): void => {
        this.#unfinished.delete(key);
        this.#races.finish(key);
        if ("value" in outcome) return resolve(outcome.value);
        if (key.kind !== "result") this.#failures.push({ key, promise, error: outcome.error });
        reject(outcome.error);
      };
      const block = (error: unknown): void => {
        this.#isBlocked = true;
        if (!(error instanceof Blocked)) this.#haltWith(endingAfter(this.attempt, error));
      };
      void work(this.#races.start(key)).then(settle, block).then(() => {
        this.#active--;
        this.#stopWorking(key);
        this.#endIfQuiet();
      });
    }, refuseRace);
    return promise;
  }

  /** Adds a value to the task's stream, unless another attempt has sent it or will send it. */
  emit(value: unknown): void {
    const caller = stepStorage.getStore();
    if (caller?.execution !== this) return this.attempt.emit(value); // No replay rule covers a middleware.
    if (caller.name !== undefined) return this.items.emitInStep(value, caller.name, caller.try ?? 1);
    if (this.#isOver || this.#halt || this.attempt.signal.aborted) return;
    this.items.emit(value);
  }

  /** Fails the task for a misuse, even if the function catches the returned error. */
  refuse(message: string): Error {
    const error = new Error(message);
    this.#haltWith(this.attempt.failure(error, true));
    return error;
  }

  /** Keeps the attempt from ending until work that belongs to no call has finished. */
  async outlast(work: Promise<void>): Promise<void> {
    this.#active++;
    await work;
    this.#active--;
    this.#endIfQuiet();
  }

  /** Waits until the function has reacted to the outcomes that are stored so far. */
  async afterDeliveries(): Promise<void> {
    await this.#order.turn(Infinity);
  }

  /**
   * Waits until the function's other branches have finished, failed or blocked, so that a compensation cannot overtake
   * them. A call stores its failure only afterwards, which gives every replay the same order.
   */
  async beforeFailure(key: Key): Promise<void> {
    this.#stopWorking(key);
    await this.whenIdle();
    while (key.kind !== "result" && this.resultsSettled) { // A later wait would make the failure final.
      await this.resultsSettled;
      await this.whenIdle();
    }
    this.checkLive();
  }

  /** Waits until every active call is a result, or waits to store its failure. */
  whenIdle(): Promise<void> {
    return (this.#idle ??= this.#awaitIdle());
  }

  /** Throws unless the attempt may still start effects and record failures. */
  checkLive(): void {
    this.attempt.checkLease();
    if (this.#halt || this.attempt.signal.aborted) throw new Blocked();
  }

  /** Begins or continues a wait. */
  async poll(key: Key, fields: Fields): Promise<wire.JournalReply> {
    this.checkMayWait();
    return this.journal.write(key, { ...fields, ...this.journal.cancellation });
  }

  /** Like `checkLive`. A wait after the function's failure would also make that failure final. */
  checkMayWait(): void {
    this.checkLive();
    if (this.#returned) throw new Blocked();
  }

  /** Blocks a call whose wait or backoff is not over. The task is suspended when no other call is active. */
  suspend(reply: wire.JournalReply): never {
    this.#suspensions.push({ reply, at: now() });
    throw new Blocked();
  }

  /** Blocks a new call if the servers lack memory, unless a step is running. */
  pauseIfAsked(): void {
    if (this.#runningSteps > 0) return;
    this.#isPaused ||= this.journal.mustPause; // No other branch may overtake a blocked call.
    if (this.#isPaused) throw new Blocked();
  }

  /** Runs one try of a step. The function does not pause meanwhile, because the step could wait for a call, or race it. */
  async runStep<T>(tryOnce: () => Promise<T>): Promise<T> {
    this.#runningSteps++;
    try {
      return await tryOnce();
    } finally {
      this.#runningSteps--;
    }
  }

  /** Throws unless the function has awaited all of its calls except this one. */
  checkIsOnlyCall(key: Key): void {
    const other = [...this.#unfinished].find((each) => each !== key);
    if (other) throw new Error(`${labelOf(key)} cannot run before ${labelOf(other)} has finished; await that call first`);
  }

  #claimName({ kind, name }: Key): void {
    if (kind === "result" || kind === "continue") return;
    if (typeof name !== "string" || !/^\P{Cc}+$/u.test(name) || /\p{Cs}/u.test(name) || Buffer.byteLength(name) > 200) {
      throw new TypeError(`the first argument of a ${kind} must be its name: 1 to 200 bytes without control characters`);
    }
    if (this.#names.has(name)) {
      throw new Error(`two calls have the name "${name}"; give each call its own name, such as \`${name} \${i}\` in a loop`);
    }
    this.#names.add(name);
  }

  async #resolve(key: Key, perform: Perform, started: Promise<unknown>): Promise<wire.JournalEntry> {
    const { journal } = this;
    const loaded = journal.lookUp(key);
    this.pacing.noteCall(key);
    this.checkLive();
    if (loaded && isFinal(loaded.entry)) {
      const { entry, position } = loaded;
      const due = now() + this.pacing.durationOf(entry);
      const load = async (): Promise<wire.JournalEntry> => {
        if (now() < due) await sleep(due - now(), this.attempt.signal).catch(() => this.checkLive());
        return entry.blob ? journal.write(key, { cases: entry.cases }) : entry; // The request only fetches a large value.
      };
      if (!(await this.#races.hold(key, entry))) throw new Blocked();
      return (await this.#order.turn(position, load)) ?? entry;
    }
    await started;
    if (!(await this.#races.hold(key, undefined))) throw new Blocked();
    if (this.pacing.isInDoubt && this.#races.areRepeated) this.#pathChecked ??= this.#checkPath();
    if (this.#pathChecked) await this.#pathChecked;
    await journal.endReplay();
    if (!loaded && key.kind !== "continue") this.pauseIfAsked();
    const entry = await perform(loaded?.entry);
    await this.#order.turn(journal.nextPosition());
    this.pacing.stop();
    return entry;
  }

  /** Ends the attempt if the replay has missed an entry, unless a replay at the recorded speed has missed it too. */
  async #checkPath(): Promise<void> {
    await this.afterDeliveries();
    this.checkLive();
    const verdict = this.pacing.judge();
    if (!verdict) return;
    await this.journal.write(verdict.key, { value: verdict.missed });
    if (!verdict.continues) this.#haltWith({ outcome: "snoozed", awaits: textOfKey(verdict.key), retry_after: formatSeconds(0) });
    this.checkLive();
  }

  #haltWith(ending: Ending): void {
    this.#halt ??= ending;
    this.#races.close();
  }

  #stopWorking(key: Key): void {
    this.#working.delete(key);
    if (this.#working.size === 0) this.#onIdle();
  }

  async #awaitIdle(): Promise<void> {
    do {
      if (this.#working.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
      await this.afterDeliveries(); // A branch can react with its next call.
    } while (this.#working.size > 0);
    this.#idle = undefined;
  }

  #endIfQuiet(): void {
    if (this.#active > 0) return;
    setImmediate(() => { // The function first reacts to the last outcome.
      if (this.#active > 0 || !(this.#returned || this.#isBlocked)) return;
      this.#isOver = true;
      this.#onQuiet();
    });
  }

  async #conclude(): Promise<Ending> {
    const { journal } = this;
    const returned = this.#returned;
    if (this.#halt) return this.#halt;
    if (this.attempt.signal.aborted) return { outcome: "interrupted" }; // The attempt reports the signal's reason.
    if (this.#isPaused) return pause; // Even a failure may follow from the missing call.
    if (!returned) return this.#suspension();

    const abandoned = [...this.#unfinished].find(({ kind }) => kind !== "result");
    if (abandoned && returned.outcome === "done") {
      throw new Error(`the function returned before ${labelOf(abandoned)} had finished; await it, or race with select`);
    }
    const ignored = this.#failures.find(({ promise }) => !promise.isAwaited);
    if (ignored && returned.outcome === "done" && !journal.hasSeenCancellation) {
      throw new Error(`the function has not awaited ${labelOf(ignored.key)}; ${ignored.error.message}`);
    }
    if (returned.outcome === "done" || journal.hasReachedLastEntry) await journal.endReplay();
    if (!journal.hasSeenCancellation) return returned;
    const { error, stderr, thrown = new CancelledError("the task was cancelled") } = returned;
    return { outcome: "cancelled", error, stderr, thrown };
  }

  /** The task wakes at the earliest deadline, or at the event of its wait. */
  #suspension(): Ending {
    const delays = this.#suspensions.map(({ reply, at }) => {
      const hasDeadline = reply.until !== undefined || reply.kind === "step";
      return (reply.retry_after ?? 0) - (hasDeadline ? now() - at : 0);
    });
    const decisive = this.#suspensions.findLast(({ reply }) => reply.kind !== "step") ?? this.#suspensions[0];
    return { outcome: "snoozed", awaits: decisive?.reply.awaits, retry_after: formatSeconds(Math.min(...delays)) };
  }
}

/** Returns the ending after a misuse or a failed request. An outage uses no retry, and anything else is permanent. */
export function endingAfter(attempt: Attempt, error: unknown): Ending {
  if (error instanceof UnavailableError || hasCode(error, "stale_attempt", "lease_expired")) {
    return { outcome: "interrupted", thrown: error };
  }
  return attempt.failure(error, !isTemporary(error));
}
