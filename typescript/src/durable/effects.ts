// Steps, submits and sends: the calls that act, and then store their outcome.
import { stepTryStorage } from "../client/child_keys.js";
import { findByKey } from "../client/task_ids.js";
import { ApiError, hasCode, PermanentError, Snooze } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { runSubmitHooks } from "../hooks/before_submit.js";
import { sleep } from "../http/abort.js";
import { type Duration, toBackoff } from "../values/durations.js";
import { encode } from "../values/json.js";
import { checkNames } from "../values/options.js";
import { Blocked, type Execution, type Perform, stepStorage } from "./execution.js";
import { type Fields, isFinal, type Key } from "./journal.js";
import { StepTimeout } from "./step_timeout.js";
import { describeFailure } from "./stored_errors.js";

const maxLocalBackoff = 5; // A longer backoff suspends the task.

export interface StepOptions {
  /** The number of further tries after a failure. Default: 0. */
  retries?: number | undefined;
  /** The range of the exponential backoff. Default: "1s..10m". */
  backoff?: Duration | undefined;
  /**
   * How long each try may take. The try then fails with an error named "TimeoutError", and `step.signal` aborts.
   * The next try and the end of the attempt wait until the step's function has returned. Default: no limit.
   */
  timeout?: Duration | undefined;
}

/** What a step's function receives. */
export interface Step {
  /** The same in every try, and after a resume. Pass it to the service that the step calls. */
  readonly idempotencyKey: string;
  /** Aborts with the job's signal, and at the step's timeout. */
  readonly signal: AbortSignal;
}

export function prepareStep(execution: Execution, key: Key, run: (step: Step) => unknown, options: StepOptions): Perform {
  checkNames(options, ["retries", "backoff", "timeout"]);
  const { retries = 0, backoff = "1s..10m" } = options;
  const { first, most } = toBackoff(backoff);
  if (!Number.isInteger(retries) || retries < 0) throw new RangeError(`retries must be 0 or more, but is ${retries}`);
  if (typeof run !== "function") throw new TypeError(`the step "${key.name}" needs a function`);
  const { attempt, journal } = execution;
  const timeout = options.timeout === undefined ? undefined : new StepTimeout(execution, key.name, options.timeout);

  /** Returns the request for a failed try. The detail of a backoff counts the snoozes, which use no retry. */
  function afterFailure(thrown: unknown, previous: wire.JournalEntry | undefined): Fields {
    const failure = describeFailure(thrown, (text) => attempt.output.mask(text));
    const attempts = (previous?.attempts ?? 0) + 1;
    const snoozes = Number(previous?.detail) || 0;
    if (thrown instanceof Snooze) return { attempts, seconds: thrown.seconds, error: failure.error, detail: `${snoozes + 1}` };
    if (thrown instanceof PermanentError || attempts - snoozes > retries) return { attempts, failed: true, ...failure };
    const delay = Math.min(most, first * 2 ** Math.min(attempts - snoozes - 1, 60));
    const seconds = Math.max(first, delay * (0.8 + Math.random() * 0.2));
    return { attempts, seconds, error: failure.error, detail: `${snoozes}` };
  }

  async function callFunction(signal: AbortSignal, number: number): Promise<unknown> {
    const step = { idempotencyKey: journal.idempotencyKey(key), signal };
    return await stepStorage.run({ execution, name: key.name, try: number }, run, step);
  }

  async function tryOnce(previous: wire.JournalEntry | undefined): Promise<Fields> {
    const number = (previous?.attempts ?? 0) + 1;
    const failures = number - 1 - (Number(previous?.detail) || 0);
    const stepTry = { jobId: attempt.job.id, idempotencyKey: journal.idempotencyKey(key), number, failures };
    const call = (signal: AbortSignal): Promise<unknown> => stepTryStorage.run(stepTry, callFunction, signal, number);
    let value: unknown;
    try {
      value = await (timeout ? timeout.limit(call) : call(attempt.signal));
    } catch (thrown) {
      execution.checkLive(); // The abort may have caused the error.
      return afterFailure(thrown, previous);
    }
    execution.items.endStep(key.name, (previous?.attempts ?? 0) + 1);
    return { value: encode(value, `the result of the step "${key.name}": result`, { allowsVoidItems: true }) };
  }

  return async (loaded) => {
    let previous = loaded?.rerun ? undefined : loaded;
    let reply = await journal.begin(key, previous?.attempts ?? 0);
    while (!reply || !isFinal(reply)) {
      if (reply?.awaits) await backOff(execution, reply);
      if (timeout) await timeout.idle;
      execution.checkLive();
      const started = performance.now();
      const fields = await execution.runStep(() => tryOnce(previous));
      fields.took = Math.max(1, Math.round((performance.now() - started) * 1000)) / 1e6;
      if (fields.failed) await execution.beforeFailure(key);
      reply = await journal.write(key, fields);
      previous = reply;
    }
    return reply;
  };
}

async function backOff(execution: Execution, reply: wire.JournalReply): Promise<void> {
  const delay = reply.retry_after ?? 0;
  if (delay > maxLocalBackoff) execution.suspend(reply);
  await sleep(delay, execution.attempt.signal).catch(() => {
    throw new Blocked();
  });
}

/**
 * Returns the work of a submit or a send, or of its part `n`. `request` gets the idempotency key, and returns the
 * value to store.
 */
export function prepareRequest(execution: Execution, call: Key, request: (key: string) => Promise<string>, n = 1): Perform {
  const { attempt, journal } = execution;
  const key = { ...call, n };
  return async () => {
    const announced = await journal.begin(key, 0);
    if (announced && isFinal(announced)) return announced;
    execution.pauseIfAsked(); // The servers could refuse the child or the message.
    execution.checkLive();
    let fields: Fields;
    try {
      fields = { value: await request(journal.idempotencyKey(key)) };
    } catch (error) {
      execution.checkLive();
      if (!isOutcome(error)) throw error;
      fields = { failed: true, ...describeFailure(error, (text) => attempt.output.mask(text)) };
      await execution.beforeFailure(call);
    }
    return journal.write(key, fields);
  };
}

/** Only a rejection is an outcome. After any other error, the request may have had an effect. */
function isOutcome(error: unknown): boolean {
  return error instanceof ApiError && error.status !== 401 && error.status < 500;
}

/** Submits a child, and returns the value of its entry. */
export async function submitChild(execution: Execution, request: wire.TaskRequest, key: string): Promise<string> {
  return JSON.stringify([await submitOnce(execution, runSubmitHooks(request), key)]);
}

/** Like `submitChild`, for several children. It ends only when all submits have ended, even if one has failed. */
export async function submitChildren(execution: Execution, requests: wire.TaskRequest[], key: string): Promise<string> {
  const submits = requests.map(runSubmitHooks).map((request, i) => submitOnce(execution, request, `${key}/${i}`));
  for (const submit of await Promise.allSettled(submits)) {
    if (submit.status === "rejected" && !isOutcome(submit.reason)) throw submit.reason;
  }
  return JSON.stringify(await Promise.all(submits));
}

async function submitOnce({ attempt }: Execution, request: wire.TaskRequest, key: string): Promise<wire.OpsRef> {
  const { connection, signal } = attempt;
  let ref: wire.OpsRef;
  try {
    ref = await connection.submit(request, signal, key);
  } catch (error) {
    if (!hasCode(error, "key_used") || request.key || request.unique) throw error;
    // An attempt with other arguments has crashed after its submit.
    ref = await findByKey(connection.transport, key, signal);
  }
  return { id: ref.id };
}
