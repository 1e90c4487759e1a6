import { hostname } from "node:os";
import type * as wire from "../generated/wire.js";
import { connectionOptionNames, type ConnectionOptions } from "../http/login.js";
import { type AnyTask, Task } from "../task_definition.js";
import { type Duration, formatSeconds, toSeconds } from "../values/durations.js";
import { checkNames } from "../values/options.js";

/** Receives the worker's own messages. `console` and most logging libraries fit. */
export interface Logger {
  info(message: string): void;
  warn(message: string): void;
}

export interface WorkerOptions extends ConnectionOptions {
  /** The number of jobs that run concurrently. Default: 1. */
  concurrency?: number | undefined;
  /** The queues to serve. Default: all queues that the token allows. */
  queues?: readonly string[] | undefined;
  /** The name in `mw workers`. Default: the host name. */
  name?: string | undefined;
  /** The labels that tasks can require with the option `on`. */
  labels?: Readonly<Record<string, string>> | undefined;
  /** The resources that tasks can require with the option `need`. */
  offers?: Readonly<Record<string, number>> | undefined;
  /** How long after its last heartbeat the master reassigns the worker's tasks. Default: "40s". */
  lease?: Duration | undefined;
  /** How long a shutdown waits for running jobs before it aborts their signals. Default: no limit. */
  drainTimeout?: Duration | undefined;
  /** Kills the process if a handler is still running this long after its signal has aborted. Default: no limit. */
  killAfter?: Duration | undefined;
  /** Default: `console`. */
  logger?: Logger | undefined;
}

/** The validated options of a worker. Durations are in seconds. */
export interface Settings {
  tasks: ReadonlyMap<string, Task<unknown, unknown>>;
  connection: ConnectionOptions;
  registration: wire.WorkerRequest;
  slots: number;
  drainTimeout: number | undefined;
  killAfter: number | undefined;
  logger: Logger;
}

const optionNames = ["concurrency", "queues", "name", "labels", "offers", "lease", "drainTimeout", "killAfter", "logger"];

export function toSettings(tasks: readonly AnyTask[], options: WorkerOptions): Settings {
  const byName = indexTasks(tasks);
  checkNames(options, [...optionNames, ...connectionOptionNames]);
  const { concurrency: slots = 1, name = hostname(), lease = "40s", drainTimeout, killAfter, url, token, caFile } = options;
  if (!Number.isInteger(slots) || slots < 1) throw new RangeError(`concurrency must be 1 or more, but is ${slots}`);
  return {
    tasks: byName,
    connection: { url, token, caFile },
    registration: {
      name,
      slots,
      handlers: [...byName.keys()],
      queues: options.queues as string[] | undefined,
      labels: options.labels,
      offers: options.offers,
      ttl: formatSeconds(toSeconds(lease, "lease")),
      host: hostname(),
      pid: process.pid,
      enforces_timeouts: true, // The master would otherwise retry a task while its handler is running.
    },
    slots,
    drainTimeout: drainTimeout === undefined ? undefined : toSeconds(drainTimeout, "drainTimeout"),
    killAfter: killAfter === undefined ? undefined : toSeconds(killAfter, "killAfter"),
    logger: options.logger ?? console,
  };
}

function indexTasks(tasks: readonly AnyTask[]): Settings["tasks"] {
  if (!Array.isArray(tasks) || tasks.length === 0) throw new TypeError("a worker needs an array with at least one task");
  const byName = new Map<string, Task<unknown, unknown>>();
  for (const task of new Set<unknown>(tasks)) {
    if (!(task instanceof Task)) throw new TypeError("a worker's tasks must come from defineTask or implement");
    if (byName.has(task.name)) throw new TypeError(`two tasks have the name ${task.name}; rename one of them`);
    byName.set(task.name, task as Task<unknown, unknown>);
  }
  return byName;
}
