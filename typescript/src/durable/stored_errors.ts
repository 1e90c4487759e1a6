import { CancelledError, PermanentError, StepError, TaskError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { chainOf, classOf, summarize } from "../values/thrown.js";

const maxDetailBytes = 16 << 10;

/** The `detail` of a failed entry. */
interface Detail {
  name?: string;
  message?: string;
  stack?: string;
  permanent?: boolean;
  /** The error's short scalar properties, such as `code` and `status`. */
  fields?: Record<string, unknown>;
  cause?: Detail | undefined;
}

/** Returns the fields with which the journal stores an error. They stay within its size limits. */
export function describeFailure(thrown: unknown, mask: (text: string) => string): { error: string; detail: string } {
  const chain = chainOf(thrown).map((error) => toDetail(error, mask));
  let detail: string;
  do {
    detail = JSON.stringify(chain.reduceRight((cause, outer) => ({ ...outer, cause })));
    chain.pop();
  } while (chain.length > 0 && Buffer.byteLength(detail) > maxDetailBytes);
  return { error: mask(summarize(thrown)).slice(0, 500), detail };
}

function toDetail(error: Error, mask: (text: string) => string): Detail {
  const fields = Object.entries(error).flatMap(([key, value]: [string, unknown]): [string, unknown][] => {
    if (typeof value === "string") return value.length <= 200 ? [[key, mask(value)]] : [];
    return typeof value === "boolean" || Number.isFinite(value) ? [[key, value]] : [];
  });
  return {
    name: classOf(error),
    message: mask(String(error.message)).slice(0, 1000),
    stack: mask(error.stack ?? "").slice(0, 2000),
    permanent: error instanceof PermanentError,
    fields: Object.fromEntries(fields.slice(0, 12)),
  };
}

/** Returns the error of an entry, if it has one. The first run and every replay get the same copy. */
export function errorOf(entry: wire.JournalEntry): Error | undefined {
  if (entry.cancelled) return new CancelledError("the task was cancelled");
  if (!entry.failed) return undefined;
  const detail = { message: entry.error ?? "", ...parseDetail(entry.detail) };
  const { message, permanent = false, fields = {} } = detail;
  if (entry.kind === "result") return new TaskError(message, String(fields.taskId), String(fields.state));
  return new StepError(entry.name, fromDetail(detail), permanent);
}

function fromDetail({ name = "Error", message, stack, fields, cause }: Detail): Error {
  return Object.assign(new Error(message, cause && { cause: fromDetail(cause) }), fields, { name, stack });
}

function parseDetail(detail = ""): Detail {
  try {
    return JSON.parse(detail) as Detail;
  } catch {
    return {}; // The master has dropped it, or masked a part of its syntax.
  }
}
