import { formatSeconds, toSeconds } from "./durations.js";

const minPeriod = 0.001;
const maxPeriod = 30 * 86_400;

/** Converts a limit in the syntax of "mw limit set" to the fields of the API. */
export function toLimit(limit: number | string): { most: number } | { starts: number; per: string } {
  const [, count, period] = /^(\d{1,15})(?:\/(.+))?$/.exec(String(limit)) ?? [];
  if (count === undefined) {
    throw new TypeError(`invalid limit "${limit}": use a whole number such as 3, or a rate such as "10/s"`);
  }
  if (period === undefined) return { most: Number(count) };

  const what = `the period of the limit "${limit}"`;
  const seconds = toSeconds(/^[smhd]$/.test(period) ? `1${period}` : period, what);
  if (seconds < minPeriod || seconds > maxPeriod) throw new RangeError(`${what} must be between 1ms and 30d`);
  return { starts: Number(count), per: formatSeconds(seconds) };
}
