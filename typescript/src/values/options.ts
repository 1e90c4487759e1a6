import { optionFields, type TaskOptions as GeneratedOptions } from "../generated/options.js";
import type * as wire from "../generated/wire.js";
import { formatSeconds, toBackoff, toSeconds } from "./durations.js";
import { encode } from "./json.js";

/** The options of a task. docs/reference/task-options.md lists them. */
export interface TaskOptions extends GeneratedOptions {
  /** A shell command, not a task's name. `mw worker` runs it after the last retry has failed. */
  onFailure?: string | undefined;
  /** A shell command, not a task's name. `mw worker` runs it after the task has succeeded. */
  onSuccess?: string | undefined;
}

/** The options that several tasks can share. */
export type BatchOptions = Omit<TaskOptions, "unique" | "join" | "debounce" | "maxDelay" | "successor">;

const fromBullMq = new Map([["attempts", "retries"], ["jobId", "key"], ["deduplication", "unique"]]);
const optionNames = Object.keys(optionFields);

/** Throws a TypeError for an unknown option, which plain JavaScript would otherwise ignore. */
export function checkNames(options: unknown, known: readonly string[]): void {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`the options must be an object, but are of the type ${typeof options}`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  const similar = fromBullMq.get(unknown) ?? "";
  const hint = known.includes(similar) ? `use ${similar}` : `the options are ${known.join(", ")}`;
  throw new TypeError(`unknown option ${unknown}; ${hint}`);
}

const conversions = {
  plain(value: unknown, name: string): unknown {
    if (value === "" && (name === "key" || name === "unique")) throw new TypeError(`${name} must not be empty`);
    return JSON.parse(encode(value, name));
  },
  duration: (value: unknown, name: string): string => formatSeconds(toSeconds(value, name)),
  backoff(value: unknown): string {
    const { first, most } = toBackoff(value);
    return [first, most].map((seconds) => formatSeconds(Math.max(seconds, 0.001))).join("..");
  },
  time(value: unknown, name: string): string {
    if (!(value instanceof Date) || Number.isNaN(value.getTime())) throw new TypeError(`${name} must be a valid Date`);
    return value.toISOString();
  },
  tasks(value: unknown, name: string): string[] {
    const ids = Array.isArray(value) ? value.map((task: { id?: unknown } | null) => task?.id ?? task) : [value];
    if (!Array.isArray(value) || !ids.every((id) => typeof id === "string")) {
      throw new TypeError(`${name} must be an array of task handles or IDs`);
    }
    return ids;
  },
};

/** Converts options to the fields of a task request. They replace the fields of the base, but maps merge by key. */
export function toFields(options: TaskOptions, base: wire.TaskRequest): wire.TaskRequest {
  checkNames(options, optionNames);
  const fields: Record<string, unknown> = { ...base };
  if (options.retries === 0) delete fields.backoff; // The master refuses a backoff without retries.
  if (options.at && options.delay) throw new TypeError("at and delay both set the start time; use only one of them");
  if (options.at) delete fields.in;
  if (options.delay) delete fields.at;
  for (const [name, value] of Object.entries(options)) {
    const [field, conversion] = optionFields[name as keyof TaskOptions];
    if (value === undefined) continue;
    const [inherited, own] = [fields[field], conversions[conversion](value, name)];
    fields[field] = isMap(inherited) && isMap(own) ? { ...inherited, ...own } : own;
  }
  return fields;
}

function isMap(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
