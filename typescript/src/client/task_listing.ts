import type * as wire from "../generated/wire.js";
import type { WaitOptions } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { type Duration, toSeconds } from "../values/durations.js";

/** The filters of `client.tasks`. A task must match all of them. */
export interface ListOptions extends WaitOptions {
  /** The states of `mw ps --state`, such as "failed". */
  states?: readonly string[] | undefined;
  /** The ID of the task that has submitted the tasks. */
  parent?: string | undefined;
  /** The labels that a task must have. */
  labels?: Readonly<Record<string, string>> | undefined;
  /** A time, or a duration ago such as "2h". A finished task matches by its end, and any other task by its submission. */
  since?: Date | Duration | undefined;
  /** Like `since`, for the tasks before this time. */
  until?: Date | Duration | undefined;
}

// The pages grow, so that both the first tasks and all tasks are cheap to read.
const firstPageSize = 50;
const maxPageSize = 5000;
const pageGrowth = 4;

/** Converts the filters other than `parent` to a query. Its times are absolute, so they do not move between pages. */
export function toListQuery(handler: string, { states = [], labels = {}, since, until }: ListOptions): URLSearchParams {
  if (!Array.isArray(states)) throw new TypeError('states must be an array, such as ["failed"]');
  const query = new URLSearchParams({ brief: "true", handler });
  for (const state of states as string[]) query.append("state", state);
  for (const selector of toSelectors(labels)) query.append("label", selector);
  const now = Date.now();
  if (since !== undefined) query.set("since", toTime(since, "since", now));
  if (until !== undefined) query.set("until", toTime(until, "until", now));
  return query;
}

function toSelectors(labels: unknown): string[] {
  const invalid = new TypeError('labels must map names to strings, such as { tenant: "acme" }');
  if (Object.prototype.toString.call(labels) !== "[object Object]") throw invalid; // A Map has no entries to list.
  return Object.entries(labels as Record<string, unknown>).map(([name, value]) => {
    if (name === "" || name.includes("=") || typeof value !== "string") throw invalid;
    return `${name}=${value}`;
  });
}

function toTime(value: unknown, name: string, now: number): string {
  const time = value instanceof Date ? value : new Date(now - 1000 * toSeconds(value, `${name}, unless it is a Date,`));
  if (Number.isNaN(time.getTime())) throw new TypeError(`${name} must be a valid Date`);
  return time.toISOString();
}

/** Yields the IDs of the matching tasks, newest first. It reads a page only when the caller has reached it. */
export async function* listTaskIds(
  transport: Transport,
  query: URLSearchParams,
  signal: AbortSignal | undefined,
): AsyncGenerator<string> {
  signal?.throwIfAborted();
  const { role, owner } = await transport.json<{ role: string; owner?: string }>({ method: "GET", path: "/whoami", signal });
  if (role === "user" && owner) query.set("owner", owner); // The results of other owners are hidden.
  for (let size = firstPageSize; ; size = Math.min(pageGrowth * size, maxPageSize)) {
    query.set("limit", String(size));
    const page = await transport.json<wire.OpsTaskList>({ method: "GET", path: `/tasks?${query.toString()}`, signal });
    for (const { id } of page.tasks ?? []) {
      signal?.throwIfAborted();
      yield id;
    }
    if (!page.more) return;
    query.set("cursor", page.next);
  }
}
