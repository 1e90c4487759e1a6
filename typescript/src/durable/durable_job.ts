import { PermanentError, ReceiveTimeoutError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { checkArguments, type Declared, type Submittable, type Task, toRequest, toRequests } from "../task_definition.js";
import { type Duration, toSeconds } from "../values/durations.js";
import { decode, encode, type JsonOnly, textOf } from "../values/json.js";
import { type BatchOptions, checkNames, type TaskOptions } from "../values/options.js";
import type { Attempt, Ending } from "../worker/attempt.js";
import { Job } from "../worker/job.js";
import { prepareRequest, prepareStep, type Step, type StepOptions, submitChild, submitChildren } from "./effects.js";
import { endingAfter, Execution } from "./execution.js";
import { Journal, type Key } from "./journal.js";
import { findWinner, messageOf, type SelectCase, toWireCase, Waits } from "./waits.js";

const noArguments = "undefined"; // The journal cannot store an empty input.
const childrenPerEntry = 500; // Their IDs fit into an entry without a blob store.
const isoTime = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/;

/** A task that a durable function has submitted. */
export interface Child<Result> {
  readonly id: string;
  /** Suspends the function until the child has finished. Throws `TaskError` unless the child has succeeded. */
  result(): Promise<Result>;
}

/** The job of a durable function. The journal records each call under its name, which must be unique in the function. */
export class DurableJob<Input = unknown> extends Job {
  readonly #execution: Execution;
  readonly #waits: Waits;
  readonly #task: Declared;
  readonly #results = new Map<string, Promise<unknown>>();
  #states = 0;

  /** @internal */
  constructor(execution: Execution, task: Declared) {
    super(execution.attempt);
    this.#execution = execution;
    this.#waits = new Waits(execution);
    this.#task = task;
  }

  /** Whether a failure of this attempt is final. Progress restores the task's retries. */
  override get isLastAttempt(): boolean {
    const { attempt, journal } = this.#execution;
    return journal.hasProgressed ? !attempt.job.retries : super.isLastAttempt;
  }

  /** Runs a function and records its outcome, or returns the recorded outcome. Throws `StepError` after a failure. */
  readonly step = <Returned>(
    name: string,
    run: (step: Step) => Returned & JsonOnly<Awaited<Returned>>,
    options: StepOptions = {},
  ): Promise<Awaited<Returned>> => {
    const key: Key = { kind: "step", name };
    return this.#execution.call(key, () => prepareStep(this.#execution, key, run, options), valueOf<Awaited<Returned>>);
  };

  /** Suspends the function for a duration, or until a time: a Date, or an ISO 8601 text with a zone. */
  readonly sleep = (name: string, wait: Duration | Date): Promise<void> => {
    const key: Key = { kind: "sleep", name };
    const prepare = () => {
      const isTime = wait instanceof Date || isoTime.test(wait);
      const seconds = isTime ? (new Date(wait).getTime() - Date.now()) / 1000 : toSeconds(wait, `the sleep "${name}"`);
      if (Number.isNaN(seconds)) throw new TypeError(`the sleep "${name}" needs a valid Date`);
      return this.#waits.prepare(key, { seconds: Math.max(0, seconds) });
    };
    return this.#execution.call(key, prepare, () => ({ value: undefined }));
  };

  /** Returns the oldest message of a topic, which is the call's name by default. Throws `ReceiveTimeoutError`. */
  readonly receive = <Message = unknown>(
    name: string,
    options: { topic?: string | undefined; timeout?: Duration | undefined } = {},
  ): Promise<Message> => {
    const { topic = name, timeout } = options;
    // The name of a receive's entry is its topic, so a call with another name is recorded as a select.
    const key: Key = { kind: topic === name ? "receive" : "select", name };
    const prepare = () => {
      checkNames(options, ["topic", "timeout"]);
      const timer = timeout === undefined ? undefined : { seconds: toSeconds(timeout, "timeout") };
      return this.#waits.prepare(key, topic === name ? { ...timer } : { cases: timer ? [{ topic }, timer] : [{ topic }] });
    };
    return this.#execution.call<Message>(key, prepare, (entry) => {
      if (!entry.timed_out && !entry.winner) return { value: messageOf(entry) as Message };
      return { error: new ReceiveTimeoutError(`no message has arrived on "${topic}" before the timeout`) };
    });
  };

  /** Waits for the first of several events. It returns the key of that case, and the message if the case has a topic. */
  readonly select = <Winner extends string>(
    name: string,
    cases: Record<Winner, SelectCase>,
  ): Promise<{ winner: Winner; message: unknown }> => {
    const key: Key = { kind: "select", name };
    let events: wire.JournalCase[] = [];
    const prepare = () => {
      events = Object.values<SelectCase>(cases).map(toWireCase);
      return this.#waits.prepare(key, { cases: events });
    };
    return this.#execution.call(key, prepare, (entry) => {
      return { value: { winner: Object.keys(cases)[findWinner(entry, events)] as Winner, message: messageOf(entry) } };
    });
  };

  /** Submits a child task once. A replay returns the same child. */
  readonly submit: {
    <Result>(name: string, task: Submittable<void, Result>): Promise<Child<Result>>;
    <ChildInput, Result>(
      name: string,
      task: Submittable<ChildInput, Result>,
      args: NoInfer<ChildInput & JsonOnly<ChildInput>>,
      options?: TaskOptions,
    ): Promise<Child<Result>>;
  } = <Result>(name: string, task: unknown, args?: unknown, options: TaskOptions = {}): Promise<Child<Result>> => {
    const key: Key = { kind: "child", name };
    const execution = this.#execution;
    const prepare = () => {
      const request = toRequest(task, args, options); // It copies the arguments before the function can change them.
      request.catch(() => undefined);
      return prepareRequest(execution, key, async (idempotencyKey) => submitChild(execution, await request, idempotencyKey));
    };
    return execution.call(key, prepare, (entry) => ({ value: this.#childrenIn<Result>(entry, 1)[0] as Child<Result> }));
  };

  /** Submits one child per item, once. With the option `key`, each child gets the key `KEY/INDEX`. */
  readonly submitMany = <ChildInput, Result>(
    name: string,
    task: Submittable<ChildInput, Result>,
    items: Iterable<NoInfer<ChildInput & JsonOnly<ChildInput>>>,
    options: BatchOptions = {},
  ): Promise<Child<Result>[]> => {
    const key: Key = { kind: "child", name };
    const execution = this.#execution;
    const children: Child<Result>[] = [];
    let count = 0;
    const prepare = () => {
      const list = [...items];
      const requests = toRequests(task, list, options);
      requests.catch(() => undefined);
      count = list.length;
      // The last part is never full, so a replay with another number of items differs in one of the stored parts.
      return Array.from({ length: Math.floor(count / childrenPerEntry) + 1 }, (_, i) => {
        const part = async () => (await requests).slice(i * childrenPerEntry, (i + 1) * childrenPerEntry);
        return prepareRequest(execution, key, async (partKey) => submitChildren(execution, await part(), partKey), i + 1);
      });
    };
    return execution.callInParts(key, prepare, (entry) => {
      children.push(...this.#childrenIn<Result>(entry, Math.min(childrenPerEntry, count - children.length)));
      return { value: children };
    });
  };

  /** Sends a message to a task once. `taskId` can be "key=K", which a replay does not look up again. */
  readonly send = <Value>(name: string, taskId: string, topic: string, value?: Value & JsonOnly<Value>): Promise<void> => {
    const key: Key = { kind: "send", name };
    const prepare = () => {
      const text = encode(value, "message");
      return prepareRequest(this.#execution, key, async (idempotencyKey) => {
        await this.#execution.attempt.connection.send(taskId, { topic, value: text, key: idempotencyKey }, this.signal);
        return "";
      });
    };
    return this.#execution.call(key, prepare, () => ({ value: undefined }));
  };

  /** Replaces the state that clients read with `publishedState`. */
  readonly publishState = <State>(state: State & JsonOnly<State>): Promise<void> => {
    return this.#execution.track({ kind: "state", name: "latest", n: ++this.#states }, async (started) => {
      this.#execution.checkLive();
      await Promise.all([started, this.#execution.journal.publish(encode(state, "state") || "null")]);
      return { value: undefined };
    });
  };

  /** Adds a value to the task's stream. A replay does not repeat equal items. */
  override readonly emit: Job["emit"] = (value) => {
    this.#execution.emit(value);
  };

  /** Restarts the function with new arguments and an empty journal. The promise never settles. */
  readonly continueAsNew = (args: Input): Promise<never> => {
    const key: Key = { kind: "continue", name: "run" };
    const execution = this.#execution;
    return execution.track<never>(key, async () => {
      const value = encode(await checkArguments(this.#task, args), "args") || noArguments;
      execution.checkLive();
      execution.checkIsOnlyCall(key);
      if (execution.journal.hasSeenCancellation) throw new Error("a cancelled function cannot continue as new");
      await execution.journal.endReplay();
      return execution.suspend(await execution.journal.write(key, { value }));
    });
  };

  #childrenIn<Result>(entry: wire.JournalEntry, count: number): Child<Result>[] {
    const refs = JSON.parse(textOf(entry.value)) as wire.OpsRef[];
    if (refs.length !== count) {
      throw new Error(`an earlier attempt submitted another number of children as "${entry.name}"; compute the list in a step`);
    }
    return refs.map(({ id }) => ({ id, result: () => this.#awaitChild(id) as Promise<Result> }));
  }

  #awaitChild(id: string): Promise<unknown> {
    const key: Key = { kind: "result", name: id };
    const result = this.#results.get(id) ?? this.#execution.call(key, () => this.#waits.prepareResult(key), valueOf);
    this.#results.set(id, result);
    return result;
  }
}

function valueOf<T>(entry: wire.JournalEntry): { value: T } {
  return { value: decode(textOf(entry.value), `the result of ${entry.name}`) as T };
}

function argumentsOf(input: string): unknown {
  return input === noArguments ? undefined : decode(input, "args");
}

/** @internal Loads the journal, and runs one attempt of a durable function. */
export async function runDurable(attempt: Attempt, task: Task<unknown, unknown>): Promise<Ending> {
  try {
    const journal = await Journal.load(attempt);
    const { awaits, input, legacy } = journal.listing;
    if (awaits) return { outcome: "snoozed", awaits };
    if (legacy) throw new PermanentError("the journal belongs to an undeclared function; finish it on its old worker");
    const payload = input === undefined ? attempt.job.payload : argumentsOf(textOf(input));
    const execution = new Execution(attempt, journal);
    const job = new DurableJob(execution, task);
    // The middleware wraps the execution, because the handler's promise never settles after a suspension.
    return await attempt.withMiddleware(job, () => execution.run(() => attempt.callHandler(task, payload, job)));
  } catch (error) {
    return endingAfter(attempt, error);
  }
}
