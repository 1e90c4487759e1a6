import { after } from "../values/durations.js";

const flushSeconds = 2;

/** Each flusher sends the events that an exporter has buffered. */
export const flushers: (() => Promise<void>)[] = [];

/** Runs the flushers when a worker stops. An unreachable collector causes no error, and only a short delay. */
export function flush(): Promise<void> {
  return new Promise((resolve) => {
    const cancelTimer = after(flushSeconds, resolve);
    void Promise.allSettled(flushers.map((flusher) => flusher())).then(() => {
      cancelTimer();
      resolve();
    });
  });
}
