import { inspect, types } from "node:util";

/** Returns a thrown value as an error. JavaScript can throw anything. */
export function toError(thrown: unknown): Error {
  if (isError(thrown)) return thrown;
  return new Error(typeof thrown === "string" ? thrown : inspect(thrown));
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value);
}

/** Returns an error and its first causes. The cause of an AggregateError is its first error. */
export function chainOf(thrown: unknown): Error[] {
  const chain: Error[] = [];
  for (let error: unknown = toError(thrown); isError(error) && chain.length < 6; ) {
    chain.push(error);
    error = error.cause ?? (error instanceof AggregateError ? error.errors[0] : undefined);
  }
  return chain;
}

/** Returns the class and the message of an error, and of each cause whose message adds something. */
export function summarize(thrown: unknown): string {
  return chainOf(thrown).reduce((text, error) => {
    if (text === "") return `${classOf(error)}: ${error.message}`;
    return text.includes(error.message) ? text : `${text}; caused by ${classOf(error)}: ${error.message}`;
  }, "");
}

/** Returns an error's name. Many subclasses of Error do not set it. */
export function classOf(error: Error): string {
  return (error.name === "Error" && error.constructor.name) || error.name;
}
