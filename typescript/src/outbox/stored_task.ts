// The columns "task" and "order_key" of a row, as internal/ops/outbox/table.go writes and reads them.
import { randomBytes } from "node:crypto";
import type * as wire from "../generated/wire.js";
import { parseObject } from "../values/json.js";
import { type Spec, toSpec } from "./spec.js";

/** The start of the idempotency keys that an outbox generates. */
export const keyPrefix = "mw-outbox-";

const joinSuffix = ',"join":true}';
const maxBytes = 64 << 20;
const generatedUuid = /^[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-[\da-f]{4}-[\da-f]{12}$/;

/** A row that is about to be inserted. */
export interface NewRow {
  key: string;
  task: string;
  orderKey: string;
}

/** The parsed column "task". */
export interface StoredTask {
  spec: Spec & { key: string };
  /** The spec's JSON. Encoding `spec` again would round the large integers in a payload from Go. */
  text: string;
  /** An unfinished task with the unique key stands for this task, even if it differs. */
  joins: boolean;
}

/** Returns a request's row. A task without its own key gets a key that is reserved for at least `keyFor` seconds. */
export function toRow(request: wire.TaskRequest, keyFor: number): NewRow {
  const { key: ownKey, ...spec } = toSpec(request);
  if (ownKey === undefined) spec.key_for = Math.max(spec.key_for ?? 0, keyFor);
  const key = ownKey ?? keyPrefix + randomBytes(16).toString("hex");
  if (generatedUuid.test(key)) throw new TypeError(`the key ${key} is a bare UUID, which a relay cannot look up; add a prefix`);
  const task = `${startOfTask(key)},${JSON.stringify(spec).slice(1, -1)}${request.join ? joinSuffix : "}"}`;
  if (Buffer.byteLength(task) > maxBytes) {
    throw new RangeError("the arguments exceed the limit of 64 MiB; pass their location instead");
  }
  return { key, task, orderKey: orderKeyOf(spec.order_key, ownKey) };
}

/** Rows with the same idempotency key are ordered too. The first row wins the key, or with debouncing the last. */
function orderKeyOf(orderKey: string | undefined, ownKey: string | undefined): string {
  if (orderKey !== undefined) return `order:${orderKey}`;
  return ownKey === undefined ? "" : `key:${Array.from(ownKey).slice(0, 200).join("")}`;
}

/** Returns the start of every task with an idempotency key. Go escapes two more characters than JavaScript. */
export function startOfTask(key: string): string {
  return `{"key":${JSON.stringify(key).replaceAll("\u2028", "\\u2028").replaceAll("\u2029", "\\u2029")}`;
}

/** Returns an error for a damaged row. The master validates the rest of the spec. */
export function parseTask(text: string): StoredTask | Error {
  const spec = parseObject(text) as Spec | undefined;
  if (!spec) return new Error("the row is damaged: its task is not a JSON object");
  if (typeof spec.key !== "string" || spec.key === "") return new Error("the row has no idempotency key");
  const joins = text.endsWith(joinSuffix);
  const specText = joins ? `${text.slice(0, -joinSuffix.length)}}` : text;
  return { spec: { ...spec, key: spec.key, payload: undefined }, text: specText, joins };
}

export function hasOwnKey({ spec }: StoredTask): boolean {
  return !spec.key.startsWith(keyPrefix);
}

export function queueOf({ spec }: StoredTask): string {
  return spec.queue || "default";
}
