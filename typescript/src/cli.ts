// The command "mwqueue". It runs a worker, or passes its arguments to the mw binary.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { constants } from "node:os";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { jobStorage } from "./client/enclosing_job.js";
import { ApiError, ConfigError } from "./errors.js";
import { spawnMw } from "./mw_binary.js";
import { type AnyTask, Task } from "./task_definition.js";
import { toError } from "./values/thrown.js";
import type { WorkerOptions } from "./worker/settings.js";
import { Worker } from "./worker/worker.js";

const usage = `usage: mwqueue worker [FLAGS] FILE...
       mwqueue dev [FLAGS]

"dev" starts a queue for development. It runs the mw binary, as do mw's other commands, such as "mwqueue ps".
"mwqueue help" lists them.

"worker" runs the tasks that the files export. It uses MW_URL and MW_TOKEN, "mwqueue login" or "mwqueue dev".
MW_WORKER_TOKEN overrides the token for the worker, but not for its tasks.
SIGTERM drains the worker, and a second signal aborts its running jobs.

  --concurrency N     run N jobs concurrently (default: 1)
  --queue NAME        serve only this queue; repeatable
  --name NAME         the name in "mw workers" (default: the host name)
  --label K=V         a label that tasks can require; repeatable
  --offer NAME=N      a resource that tasks can require; repeatable
  --lease D           the master reassigns the tasks D after the last heartbeat (default: 40s)
  --drain-timeout D   abort the running jobs D after SIGTERM (default: no limit)
  --kill-after D      kill the process if a handler ignores its signal for D (default: no limit)`;

const forwardedSignals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const;

class UsageError extends Error {}

/** Runs the command, and returns its exit code. */
export async function main(args: string[]): Promise<number> {
  const parent = process.ppid;
  try {
    if (args[0] && args[0] !== "worker" && !args[0].startsWith("-")) return await runMw(args, parent);
    const command = asUsage(() => parse(args));
    if (!command) {
      console.log(usage);
      return 0;
    }
    const tasks: AnyTask[] = [];
    for (const file of command.files) tasks.push(...(await loadTasks(file)));
    const worker = asUsage(() => new Worker(tasks, command.options));
    afterNpmExits(parent, () => {
      console.info("mwqueue: draining, because npm has exited");
      void worker.close();
    });
    process.on("unhandledRejection", logRejection);
    await worker.run();
    return 0;
  } catch (error) {
    const isExpected = error instanceof UsageError || error instanceof ConfigError || error instanceof ApiError;
    console.error("mwqueue:", isExpected ? error.message : error);
    return error instanceof UsageError ? 2 : 1;
  }
}

/** Runs mw, and ends as mw does: it returns the exit code, or kills this process with the same signal. */
async function runMw(args: string[], parent: number): Promise<number> {
  let child: ChildProcess | undefined;
  // Ctrl-C also reaches mw directly, but mw ignores a signal's immediate duplicate.
  const forward = (signal: NodeJS.Signals): void => void child?.kill(signal);
  for (const name of forwardedSignals) process.on(name, forward);
  try {
    child = await spawnMw(args, { stdio: "inherit" });
    afterNpmExits(parent, () => {
      if (!child?.killed) forward("SIGTERM"); // A second signal would cut the graceful shutdown short.
    });
    await once(child, "exit");
  } finally {
    for (const name of forwardedSignals) process.off(name, forward);
  }
  if (!child.signalCode) return child.exitCode ?? 1;
  process.kill(process.pid, child.signalCode);
  return 128 + constants.signals[child.signalCode]; // Node.js ignores SIGPIPE, and the kernel protects PID 1.
}

/** By default, Node.js would exit, and all other jobs in the process would run again. */
function logRejection(reason: unknown): void {
  const job = jobStorage.getStore()?.job;
  console.error(`mwqueue: unhandled rejection${job ? ` in ${job.handler} (${job.task})` : ""}:`, reason);
}

/** npx and "npm run" forward SIGTERM only to a shell, which can exit without passing it on. */
function afterNpmExits(parent: number, stop: () => void): void {
  if (!process.env.npm_lifecycle_event) return;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    stop();
  }, 200).unref();
}

function asUsage<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    throw new UsageError(toError(error).message);
  }
}

/** Returns undefined for --help. */
function parse(args: string[]): { files: string[]; options: WorkerOptions } | undefined {
  const text = { type: "string" } as const;
  const list = { type: "string", multiple: true } as const;
  const { values, positionals: [command, ...files] } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      help: { type: "boolean", short: "h" },
      concurrency: text, queue: list, name: text, label: list, offer: list,
      lease: text, "drain-timeout": text, "kill-after": text,
    },
  });
  if (values.help) return undefined;
  if (command !== "worker" || files.length === 0) throw new Error(usage);
  const options: WorkerOptions = {
    concurrency: values.concurrency === undefined ? undefined : toCount(values.concurrency, "--concurrency"),
    queues: values.queue,
    name: values.name,
    labels: Object.fromEntries(toPairs(values.label, "--label")),
    offers: Object.fromEntries(toPairs(values.offer, "--offer").map(([name, n]) => [name, toCount(n, "--offer")])),
    lease: values.lease,
    drainTimeout: values["drain-timeout"],
    killAfter: values["kill-after"],
  };
  return { files, options };
}

function toCount(text: string, flag: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`${flag} needs a whole number, but got "${text}"`);
  return Number(text);
}

function toPairs(texts: string[] | undefined, flag: string): [string, string][] {
  return (texts ?? []).map((text) => {
    const at = text.indexOf("=");
    if (at < 1) throw new Error(`${flag} needs the form NAME=VALUE, but got "${text}"`);
    return [text.slice(0, at), text.slice(at + 1)];
  });
}

async function loadTasks(file: string): Promise<AnyTask[]> {
  if (!existsSync(file)) throw new UsageError(`${file} does not exist`);
  let exported: Record<string, unknown>;
  try {
    exported = (await import(pathToFileURL(file).href)) as Record<string, unknown>;
  } catch (error) {
    if ((error as NodeJS.ErrnoException | undefined)?.code !== "ERR_UNKNOWN_FILE_EXTENSION") throw error;
    throw new UsageError(`this Node.js cannot load ${file}; compile it, or install tsx and set NODE_OPTIONS="--import tsx"`);
  }
  // The exports of a CommonJS module are in its default export.
  const values = [...Object.values(exported), ...Object.values(Object(exported.default) as object) as unknown[]];
  const tasks = values.flat().filter((value) => value instanceof Task);
  if (tasks.length === 0) throw new UsageError(`${file} exports no task; export the results of defineTask`);
  return tasks;
}
