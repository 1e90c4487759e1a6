// A relay's requests to the cluster, and the meaning of their errors.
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

/** Submits a row's task. */
export async function submit(transport: Transport, task: StoredTask, signal: AbortSignal): Promise<void> {
  await send(transport, { method: "POST", path: "/specs", body: `{"specs":[${task.text}]}`, joins: task.joins, signal });
}

/** Like a shared request, this request is not repeated after a proxy's refusal, so that a refused row blocks no others. */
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
