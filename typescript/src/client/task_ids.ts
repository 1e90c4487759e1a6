// The two ways to name a task: its ID, and "key=K" with its idempotency key.
import type * as wire from "../generated/wire.js";
import type { Transport } from "../http/transport.js";

const keyPrefix = "key=";

/** Returns the K of "key=K", or undefined for an ID. */
export function keyIn(id: string): string | undefined {
  if (id === keyPrefix) throw new TypeError('the key in "key=" is empty: use a form such as key=order-17');
  // JavaScript programs also pass IDs as numbers.
  return typeof id === "string" && id.startsWith(keyPrefix) ? id.slice(keyPrefix.length) : undefined;
}

/** Returns the full form of an ID, and leaves "key=K" unchanged. Waits share a request, which one invalid ID would fail. */
export function parseId(id: string): string {
  if (keyIn(id) !== undefined) return id;
  const number = Number(/^(?:task-)?(-?\d+)$/.exec(id)?.[1]);
  if (!(number >= -(2 ** 31) && number < 2 ** 32)) {
    throw new TypeError(`invalid task ID ${JSON.stringify(id)}: use a form such as task-0000000042 or key=order-17`);
  }
  const sequence = number | 0; // The counter wraps around as a signed 32-bit integer.
  const digits = sequence < 0 ? `-${String(-sequence).padStart(9, "0")}` : String(sequence).padStart(10, "0");
  return `task-${digits}`;
}

/** Returns the task that "key=K" refers to at present. A reference with an ID needs no request. */
export async function resolveRef(transport: Transport, ref: wire.OpsRef, signal: AbortSignal | undefined): Promise<wire.OpsRef> {
  const key = keyIn(ref.id);
  if (key === undefined) return ref;
  const { id } = await findByKey(transport, key, signal);
  return { id: await latestRun(transport, id, signal) }; // The key of a resumed array stays with its first run.
}

/** Returns the ID of the task that has resumed or retried a task, or else the task's own ID. */
export async function latestRun(transport: Transport, id: string, signal: AbortSignal | undefined): Promise<string> {
  const path = `/tasks/${encodeURIComponent(id)}/retries`;
  return (await transport.json<wire.RetriesOutcome>({ method: "GET", path, signal })).decider;
}

/** Returns the task that holds an idempotency key. */
export function findByKey(transport: Transport, key: string, signal: AbortSignal | undefined): Promise<wire.OpsRef> {
  return transport.json({ method: "GET", path: `/keys?${new URLSearchParams({ key }).toString()}`, signal });
}
