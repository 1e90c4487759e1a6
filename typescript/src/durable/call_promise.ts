/** The promise of a durable call, or a promise derived from it. It notices whether it is awaited or raced. */
export class CallPromise<T> extends Promise<T> {
  isAwaited = false;
  #onRace: (() => void) | undefined;

  static {
    // Promise.race and Promise.any read this property of each promise. They make no other synchronous access.
    Reflect.defineProperty(this.prototype, "constructor", {
      get: function get(this: object) {
        if (#onRace in this && isCalledByRace(get)) this.#onRace?.();
        return CallPromise;
      },
    });
  }

  /**
   * Returns a call's own promise. A function can start several calls before it awaits the first, so its rejection
   * never counts as unhandled.
   */
  static of<T>(
    executor: (resolve: (value: T) => void, reject: (error: Error) => void) => void,
    onRace?: () => void,
  ): CallPromise<T> {
    const promise = new CallPromise<T>(executor);
    promise.catch(() => undefined);
    promise.isAwaited = false;
    promise.#onRace = onRace;
    return promise;
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    const derived = super.then(onValue, onError) as CallPromise<A | B>;
    derived.#onRace = this.#onRace;
    return derived;
  }
}

/** Reports whether the built-in Promise.race or Promise.any has called a function. Only the stack shows that. */
function isCalledByRace(callee: () => unknown): boolean {
  const format: unknown = Reflect.get(Error, "prepareStackTrace");
  const limit = Error.stackTraceLimit;
  const trace: { stack?: NodeJS.CallSite[] } = {};
  configureTraces((_: Error, sites: NodeJS.CallSite[]) => sites, 2);
  try {
    Error.captureStackTrace(trace, callee);
    const sites = Array.isArray(trace.stack) ? trace.stack : [];
    const builtIns = sites.map((site) => (site.getLineNumber() === null ? site.getFunctionName() : "script"));
    const caller = builtIns.find((name) => name !== "resolve");
    return caller === "race" || caller === "any";
  } finally {
    configureTraces(format, limit);
  }
}

/** Unlike an assignment, Reflect.set does not throw if the application has frozen Error. */
function configureTraces(format: unknown, limit: number): void {
  Reflect.set(Error, "prepareStackTrace", format);
  Reflect.set(Error, "stackTraceLimit", limit);
}
