/** A duration with its unit, such as "250ms", "10m", "1h30m" or "30d". */
export type Duration = string;

const secondsPerUnit = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };
const part = /(\d+(?:\.\d+)?)(ms|[smhdw])/gy;

/** Parses a duration. A number is refused, because Node.js counts milliseconds and mw counts seconds. */
export function toSeconds(duration: unknown, what: string): number {
  const parts = typeof duration === "string" ? [...duration.matchAll(part)] : [];
  if (parts.length === 0 || parts.map(([text]) => text).join("") !== duration) {
    throw new TypeError(`${what} must be a duration with a unit, such as "500ms" or "10m", but is ${String(duration)}`);
  }
  return parts.reduce((sum, [, n, unit]) => sum + Number(n) * secondsPerUnit[unit as keyof typeof secondsPerUnit], 0);
}

/** Parses a constant backoff such as "5s", or a range such as "1s..10m". */
export function toBackoff(backoff: unknown): { first: number; most: number } {
  const bounds = typeof backoff === "string" ? backoff.split("..") : [backoff];
  const [first = 0, most = first] = bounds.map((bound) => toSeconds(bound, "backoff"));
  if (bounds.length > 2 || most < first) {
    throw new TypeError(`backoff must be an ascending range such as "1s..10m", but is ${String(backoff)}`);
  }
  return { first, most };
}

/** Formats a duration for the API, which does not accept an exponent. */
export function formatSeconds(seconds: number): string {
  return `${Math.max(0, seconds).toFixed(6)}s`;
}

/** Returns the seconds on a monotonic clock that all threads share. */
export function now(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds + nanoseconds / 1e9;
}

/** Calls a function later, and returns a function that cancels the call. setTimeout overflows after 24 days. */
export function after(seconds: number, callback: () => void): () => void {
  const longest = 2_000_000;
  let timer: NodeJS.Timeout;
  const arm = (left: number): void => {
    timer = left > longest ? setTimeout(arm, longest * 1000, left - longest) : setTimeout(callback, left * 1000);
  };
  arm(Math.max(0, seconds));
  return () => clearTimeout(timer);
}
