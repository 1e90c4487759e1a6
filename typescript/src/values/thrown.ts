import { inspect, types } from "node:util";

/** Returns a thrown value as an error. JavaScript can throw anything. */
export function toError(thrown: unknown): Error {
  if (thrown instanceof Error || types.isNativeError(thrown)) return thrown;
  return new Error(typeof thrown === "string" ? thrown : inspect(thrown));
}

/** Returns an error's class and message. */
export function summarize(thrown: unknown): string {
  const error = toError(thrown);
  return `${classOf(error)}: ${error.message}`;
}

/** Returns an error's name. Many subclasses of Error do not set it. */
export function classOf(error: Error): string {
  return (error.name === "Error" && error.constructor.name) || error.name;
}
