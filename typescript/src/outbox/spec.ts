// Converts a request to a spec, the stored form of a task. Rows hold specs, so that Go's relay can read them.
//
// The result must equal the spec that a master derives from the same request. Otherwise a submit and an enqueue with
// the same idempotency key would conflict. internal/policy/option has the master's rules.
import { keyIn, parseId } from "../client/task_ids.js";
import type * as wire from "../generated/wire.js";
import { checkLabels } from "../hooks/trace_labels.js";
import { toSeconds } from "../values/durations.js";

type Texts = Record<string, string>;

/** The fields of a spec that the outbox reads. docs/internals/znodes.md lists all fields. */
export interface Spec {
  key?: string | undefined;
  unique?: boolean | undefined;
  /** In seconds. */
  key_for?: number | undefined;
  debounce?: object | undefined;
  queue?: string | undefined;
  order_key?: string | undefined;
  order_continue?: boolean | undefined;
  [field: string]: unknown;
}

const maxKeyBytes = 8192;
const maxNameBytes = 4096;
const maxOrderKeyBytes = 200;
const queueName = /^[\p{L}\p{Nd}][\p{L}\p{Nd}._-]{0,63}$/u;

/** Returns a request's spec. It throws for most invalid options, which would otherwise fail the row after the commit. */
export function toSpec(request: wire.TaskRequest): Spec {
  checkCombinations(request);
  const secrets = texts(request.secret, "secrets");
  const labels = texts(request.label, "labels");
  checkLabels(labels ?? {});
  const keyFor = seconds(request["key-for"]);
  return {
    key: text(request.unique, "unique", maxKeyBytes) ?? text(request.key, "key", maxKeyBytes),
    unique: Boolean(request.unique || (request.key && keyFor === 0)) || undefined,
    key_for: keyFor || undefined,
    debounce: debounceOf(request),
    handler: text(request.handler, "the task's name", maxNameBytes),
    payload: request.run,
    name: text(request.name, "name", maxNameBytes),
    env: texts(request.env, "env"),
    secrets,
    labels,
    queue: queueOf(request),
    priority: integer(request.priority, "priority", -100, 100),
    held: flag(request.hold, "hold"),
    after: dependenciesOf(request),
    order_key: orderKeyOf(request),
    order_continue: flag(request["order-continue"], "orderContinue"),
    needs: needsOf(request),
    on: texts(request.on, "on", maxNameBytes),
    constraint: text(request.constraint, "constraint"),
    exclusive: flag(request.exclusive, "exclusive"),
    at: request.at,
    delay: seconds(request.debounce ?? request.in),
    timeout: seconds(request.timeout),
    expire: seconds(request.expire),
    retries: integer(request.retries, "retries", 0, 1000),
    backoff: backoffOf(request),
    at_most_once: flag(request["at-most-once"], "atMostOnce"),
    on_failure: hookOf(text(request["on-failure"], "onFailure"), secrets),
    on_success: hookOf(text(request["on-success"], "onSuccess"), secrets),
    webhook: text(request.webhook, "webhook"),
  };
}

function checkCombinations(request: wire.TaskRequest): void {
  const { key, unique, join, debounce, successor, "max-delay": maxDelay } = request;
  const isUnique = unique || (key && seconds(request["key-for"]) === 0);
  const isMaxDelayShort = Boolean(seconds(maxDelay)) && (seconds(maxDelay) ?? 0) < (seconds(debounce) ?? 0);
  const faults: [unknown, string][] = [
    [key && unique, "give key or unique, not both"],
    [unique && request["key-for"], "keyFor cannot be used with unique, whose key is released when the task finishes"],
    [(join || debounce || successor) && !isUnique, "join, debounce and successor require unique"],
    [join && (debounce || successor), "join cannot be combined with debounce or successor"],
    [debounce && (request.at || seconds(request.in)), "debounce sets the start time, so it cannot be combined with at or delay"],
    [seconds(maxDelay) && !debounce, "maxDelay requires debounce"],
    [isMaxDelayShort, "maxDelay must be at least as long as debounce"],
    [request["at-most-once"] && request.retries, "atMostOnce cannot be combined with retries"],
    [request.backoff && !request.retries, "backoff requires retries"],
    [Object.keys(request.secret ?? {}).some((name) => name in (request.env ?? {})), "env and secrets set the same variable"],
    [request["order-continue"] && !request["order-key"], "orderContinue requires orderKey"],
  ];
  const [, message] = faults.find(([applies]) => applies) ?? [];
  if (message) throw new TypeError(message);
}

function debounceOf(request: wire.TaskRequest): object | undefined {
  if (request.debounce) return { replace: true, max_delay: seconds(request["max-delay"]) };
  return flag(request.successor, "successor") && {};
}

function queueOf(request: wire.TaskRequest): string | undefined {
  const queue = text(request.queue, "queue");
  if (queue && !queueName.test(queue)) {
    throw new TypeError(`invalid queue ${JSON.stringify(queue)}: use up to 64 letters, digits, dots, dashes and underscores`);
  }
  return queue === "default" ? undefined : queue;
}

function orderKeyOf(request: wire.TaskRequest): string | undefined {
  const key = text(request["order-key"], "orderKey");
  if (key && (Buffer.byteLength(key) > maxOrderKeyBytes || /\p{Cc}/u.test(key))) {
    throw new TypeError(`orderKey must have at most ${maxOrderKeyBytes} bytes and no control characters`);
  }
  return key;
}

/** Returns the dependencies without duplicates, sorted by ID and then by condition. */
function dependenciesOf(request: wire.TaskRequest): object[] | undefined {
  const lists = { any: request["after-any"], done: request.after, failed: request["after-failed"] };
  const all = Object.entries(lists).flatMap(([condition, ids = []]) => {
    return Array.from(new Set((ids as string[]).map(dependencyId)), (task) => ({ task, if: condition }));
  });
  const sequenceOf = ({ task }: { task: string }): number => Number(task.slice("task-".length)) >>> 0;
  return all.length > 0 ? all.sort((a, b) => sequenceOf(a) - sequenceOf(b)) : undefined;
}

function dependencyId(id: string): string {
  if (keyIn(id) === undefined) return parseId(id);
  throw new TypeError(`an enqueue does not contact the cluster, so it cannot look up ${id}; pass a task's ID, or use orderKey`);
}

function needsOf({ cpus, mem, gpus, need }: wire.TaskRequest): Record<string, number> | undefined {
  const given = [...Object.entries({ cpus, mem: mem || undefined, gpus: gpus || undefined }), ...Object.entries(need ?? {})];
  const needs = new Map<string, number>();
  for (const [name, value] of given) {
    if (value === undefined || value === null) continue;
    const [resource, amount] = amountOf(name, String(value));
    if (needs.has(resource)) throw new TypeError(`give ${name} or need.${name}, not both`);
    needs.set(resource, amount);
  }
  return needs.size > 0 ? Object.fromEntries(needs) : undefined;
}

/** Returns a resource's stored name and amount. */
function amountOf(name: string, value: string): [string, number] {
  if (name === "mem") {
    const [, digits, unit = ""] = /^(0*[1-9]\d*)([KMGT])$/.exec(value) ?? [];
    if (!digits) throw new TypeError(`mem must be a size such as "512M" or "8G", but is ${value}`);
    return [name, Number(digits) * 1024 ** (1 + "KMGT".indexOf(unit))];
  }
  const [, decimals = ""] = /^0?\.(\d+)$/.exec(value) ?? [];
  const thousandths = Number(decimals.padEnd(3, "0").slice(0, 3));
  if (name === "gpus" && thousandths > 0) return ["milligpus", thousandths];
  if (!/^0*[1-9]\d*$/.test(value)) throw new RangeError(`${name} must be a whole number of at least 1, but is ${value}`);
  return [name, Number(value)];
}

function backoffOf({ backoff }: wire.TaskRequest): object | undefined {
  if (!backoff) return undefined;
  const [first, most] = String(backoff).split("..").map(seconds);
  return { first, most };
}

/** A hook receives only the secrets that its command mentions. */
function hookOf(shell: string | undefined, secrets: Texts = {}): object | undefined {
  if (!shell) return undefined;
  const words: string[] = shell.match(/[A-Za-z_]\w*/g) ?? [];
  return { shell, secrets: Object.fromEntries(Object.entries(secrets).filter(([variable]) => words.includes(variable))) };
}

function seconds(duration: unknown): number | undefined {
  return duration === undefined ? undefined : toSeconds(duration, "a duration");
}

/** Returns undefined for an empty string. PostgreSQL cannot store a NUL, and Go would replace half of a surrogate pair. */
function text(value: unknown, name: string, maxBytes = Infinity): string | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value !== "string" || /[\0\p{Cs}]/u.test(value)) throw new TypeError(`${name} must be Unicode text without NUL`);
  const size = Buffer.byteLength(value);
  if (size > maxBytes) {
    throw new RangeError(`${name} has ${size} bytes, but at most ${maxBytes} are allowed: shorten it, or use its hash`);
  }
  return value || undefined;
}

function texts(map: unknown, name: string, maxValueBytes = Infinity): Texts | undefined {
  if (map === undefined || map === null) return undefined;
  if (typeof map !== "object" || Array.isArray(map)) throw new TypeError(`${name} must be an object`);
  const entries = Object.entries(map).filter(([, value]) => value !== undefined).map(([key, value]) => {
    const isScalar = typeof value === "number" || typeof value === "boolean" || value === "";
    const checkedKey = text(key, `a name in ${name}`, maxNameBytes) ?? "";
    return [checkedKey, isScalar ? String(value) : text(value ?? {}, `${name}.${key}`, maxValueBytes)];
  });
  return Object.fromEntries(entries) as Texts;
}

function integer(value: unknown, name: string, least: number, most: number): number | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value === "number" && Number.isInteger(value) && value >= least && value <= most) return value;
  throw new RangeError(`${name} must be a whole number from ${least} to ${most}, but is ${JSON.stringify(value)}`);
}

function flag(value: unknown, name: string): true | undefined {
  if (typeof (value ?? false) !== "boolean") throw new TypeError(`${name} must be true or false`);
  return value === true || undefined;
}
