import { Readable } from "node:stream";
import type * as wire from "../generated/wire.js";
import { onAbort } from "../http/abort.js";
import type { Transport } from "../http/transport.js";

export interface TaskFilter {
  handler: string;
  states: readonly string[];
  parent: string | undefined;
}

/** Yields the IDs of the matching tasks, newest first. IDs are buffered, so a slow caller cannot stall the response. */
export async function* listTaskIds(
  transport: Transport,
  filter: TaskFilter,
  signal: AbortSignal | undefined,
): AsyncGenerator<string> {
  signal?.throwIfAborted();
  const ids = new Readable({ objectMode: true, read: () => undefined });
  const stop = new AbortController();
  const forget = onAbort(signal, () => stop.abort(signal?.reason));
  const streamed = streamIds(transport, filter, stop.signal, (id) => ids.push(id)).finally(() => ids.push(null));
  streamed.catch(() => undefined); // The caller can leave its loop early.
  try {
    for await (const id of ids) {
      signal?.throwIfAborted();
      yield id as string;
    }
    await streamed;
  } finally {
    forget();
    stop.abort();
  }
}

async function streamIds(
  transport: Transport,
  filter: TaskFilter,
  signal: AbortSignal,
  add: (id: string) => void,
): Promise<void> {
  const query = new URLSearchParams({ brief: "true", handler: filter.handler });
  for (const state of filter.states) query.append("state", state);
  if (filter.parent !== undefined) query.set("parent", filter.parent);
  const { role, owner } = await transport.json<{ role: string; owner?: string }>({ method: "GET", path: "/whoami", signal });
  if (role === "user" && owner) query.set("owner", owner); // The results of other owners are hidden.

  const onTask = (item: unknown): void => {
    const task = item as wire.OpsTask;
    query.set("cursor", task.id); // A repeated request continues after this task.
    add(task.id);
  };
  const request = () => transport.streamOnce({ method: "GET", path: `/tasks/all?${query.toString()}`, signal }, onTask);
  await transport.retry(request, signal);
}
