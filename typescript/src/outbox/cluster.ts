// A relay's requests to the cluster, and the meaning of their errors.
import { taskPath } from "../client/connection.js";
import { ApiError, hasCode } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { problemOf, type Request } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import type { StoredTask } from "./stored_task.js";

const finalStatuses = [400, 403, 404, 409, 410, 413, 422];

/** Returns the last task with a key, even if the key has expired, or "". */
export async function holderOf(transport: Transport, key: string, signal: AbortSignal): Promise<string> {
  try {
    const path = `/keys?${new URLSearchParams({ key }).toString()}`;
    return (await send<wire.OpsRef>(transport, { method: "GET", path, signal })).id;
  } catch (error) {
    if (hasCode(error, "no_task")) return "";
    throw error;
  }
}

/** Submits a row's task. The route for specs has no field "join", so this function applies the rule of `ops.JoinUnique`. */
export async function submit(transport: Transport, task: StoredTask, signal: AbortSignal): Promise<void> {
  const body = `{"specs":[${task.text}]}`;
  const request = { method: "POST", path: "/specs", body, signal } as const;
  for (let finished: string | undefined; ; ) {
    try {
      await send(transport, request);
      return;
    } catch (error) {
      const holder = task.joins && hasCode(error, "key_used") ? problemOf(error)?.task : undefined;
      if (holder === undefined || holder === finished) throw error;
      if (await isUnfinished(transport, holder, signal)) return;
      finished = holder; // The holder may have just finished and released its key.
    }
  }
}

async function isUnfinished(transport: Transport, id: string, signal: AbortSignal): Promise<boolean> {
  try {
    await send(transport, { method: "GET", path: `${taskPath(id)}/outcome`, signal });
    return false;
  } catch (error) {
    if (hasCode(error, "not_finished", "no_task")) return error.code === "not_finished";
    throw error;
  }
}

/** A proxy's response must not decide about a row. Like a shared request, this request accepts only mw's own responses. */
function send<T>(transport: Transport, request: Request): Promise<T> {
  return transport.json({ ...request, isShared: true });
}

/** Reports whether a submit has failed because of its task, and not because of the cluster, an upgrade or a proxy. */
export function rejectsTask(error: unknown): boolean {
  if (!(error instanceof ApiError) || error.code === "unsupported") return false;
  return error.code === "" ? error.status === 413 : finalStatuses.includes(error.status);
}

/** Reports whether a task's queue has no room. A task that exceeds a limit by itself does not count. */
export function isQueueFull(error: unknown): boolean {
  const full = hasCode(error, "full") ? problemOf(error)?.full : undefined;
  return full?.scope === "queue" && full.wanted <= full.limit;
}
