import { createHook } from "node:async_hooks";

/** Calls a function in the context of each new timer. Its hook slows every promise, so it is enabled only on demand. */
export class TimerWatch {
  readonly #hook: { enable(): unknown; disable(): unknown };
  readonly #users = new Set<object>();

  constructor(onTimer: () => void) {
    this.#hook = createHook({ init: (_, type) => (type === "Timeout" ? onTimer() : undefined) });
  }

  add(user: object): void {
    if (this.#users.add(user).size === 1) this.#hook.enable();
  }

  delete(user: object): void {
    if (this.#users.delete(user) && this.#users.size === 0) this.#hook.disable();
  }
}
