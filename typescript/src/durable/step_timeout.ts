import { onAbort } from "../http/abort.js";
import { after, type Duration, now, toSeconds } from "../values/durations.js";
import type { Execution } from "./execution.js";

/**
 * Limits each try of one step. A try fails at its deadline, but Node.js cannot stop its function. The next try and the
 * end of the attempt therefore wait for that function, so that a step never overlaps itself.
 */
export class StepTimeout {
  /** Resolves when no function of an earlier try is running. */
  idle: Promise<void> = Promise.resolve();
  readonly #seconds: number;

  constructor(private readonly execution: Execution, private readonly name: string, private readonly timeout: Duration) {
    const what = `the timeout of the step "${name}"`;
    this.#seconds = toSeconds(timeout, what);
    if (this.#seconds === 0) throw new RangeError(`${what} must be more than 0; omit it for no limit`);
  }

  /** Returns a function's outcome, or throws a TimeoutError. A late outcome is discarded, because it may be incomplete. */
  async limit(run: (signal: AbortSignal) => Promise<unknown>): Promise<unknown> {
    const { attempt } = this.execution;
    const controller = new AbortController();
    const forget = onAbort(attempt.signal, () => controller.abort(attempt.signal.reason));
    const deadline = now() + this.#seconds;
    const running = run(controller.signal);
    const isInTime = await settlesBefore(running, deadline);
    forget();
    if (isInTime) return running;

    const error = Object.assign(new Error(`the step has exceeded its timeout of ${this.timeout}`), { name: "TimeoutError" });
    controller.abort(error);
    this.idle = this.execution.outlast(attempt.awaitOverdueStep(this.name, running));
    throw error;
  }
}

function settlesBefore(running: Promise<unknown>, deadline: number): Promise<boolean> {
  return new Promise((resolve) => {
    const cancelTimer = after(deadline - now(), () => resolve(false));
    const onSettled = (): void => {
      cancelTimer();
      resolve(now() < deadline); // The function may have blocked the timer.
    };
    running.then(onSettled, onSettled);
  });
}
