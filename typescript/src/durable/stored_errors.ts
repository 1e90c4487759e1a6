import { CancelledError, PermanentError, StepError, TaskError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { classOf, summarize, toError } from "../values/thrown.js";

/** The `detail` of a failed entry. */
interface Detail {
  name?: string;
  message?: string;
  stack?: string;
  permanent?: boolean;
  /** The error's short scalar properties, such as `code` and `status`. */
  fields?: Record<string, unknown>;
}

/** Returns the fields with which the journal stores an error. They stay within its size limits. */
export function describeFailure(thrown: unknown, mask: (text: string) => string): { error: string; detail: string } {
  const error = toError(thrown);
  const fields = Object.entries(error).flatMap(([key, value]: [string, unknown]): [string, unknown][] => {
    if (typeof value === "string") return value.length <= 200 ? [[key, mask(value)]] : [];
    return typeof value === "boolean" || Number.isFinite(value) ? [[key, value]] : [];
  });
  const detail: Detail = {
    name: classOf(error),
    message: mask(String(error.message)).slice(0, 1000),
    stack: mask(error.stack ?? "").slice(0, 2000),
    permanent: error instanceof PermanentError,
    fields: Object.fromEntries(fields.slice(0, 12)),
  };
  return { error: mask(summarize(error)).slice(0, 500), detail: JSON.stringify(detail) };
}

/** Returns the error of an entry, if it has one. The first run and every replay get the same copy. */
export function errorOf(entry: wire.JournalEntry): Error | undefined {
  if (entry.cancelled) return new CancelledError("the task was cancelled");
  if (!entry.failed) return undefined;
  const { name = "Error", message = entry.error ?? "", stack, permanent = false, fields = {} } = parseDetail(entry.detail);
  if (entry.kind === "result") return new TaskError(message, String(fields.taskId), String(fields.state));
  return new StepError(entry.name, Object.assign(new Error(message), fields, { name, stack }), permanent);
}

function parseDetail(detail = ""): Detail {
  try {
    return JSON.parse(detail) as Detail;
  } catch {
    return {}; // The master has dropped it, or masked a part of its syntax.
  }
}
