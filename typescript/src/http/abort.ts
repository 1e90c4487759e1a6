/** The options of every call that waits. */
export interface WaitOptions {
  /** Ends the wait with the signal's reason. It does not cancel a task, or undo a request that was sent. */
  signal?: AbortSignal | undefined;
}

const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls a function when a signal aborts, and returns a function that cancels the call.
 * Thousands of waits can share a signal, but Node.js prints a warning if it has more than ten listeners.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (!signal) return () => undefined;
  const registered = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, registered);
    signal.addEventListener("abort", () => registered.forEach((each) => each()), { once: true });
  }
  registered.add(callback);
  return () => void registered.delete(callback);
}

/** Waits for some seconds, or throws the signal's reason. */
export async function sleep(seconds: number, signal: AbortSignal | undefined): Promise<void> {
  signal?.throwIfAborted();
  await new Promise<void>((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      forget();
      resolve();
    };
    const timer = setTimeout(finish, seconds * 1000);
    const forget = onAbort(signal, finish);
  });
  signal?.throwIfAborted();
}
