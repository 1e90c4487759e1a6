// This thread renews one lease, so that a handler that blocks the event loop does not lose it.
// It acts for the main thread during such a block; see block_monitor.ts.
// It also kills the process if a handler could otherwise overlap its next attempt.
import { writeSync } from "node:fs";
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { ApiError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { sleep } from "../http/abort.js";
import { ProxyLimitError } from "../http/masters.js";
import { Transport } from "../http/transport.js";
import { after, now } from "../values/durations.js";
import { type Block, BlockMonitor } from "./block_monitor.js";
import {
  type FromThread, type JobNews, killDelay, safePart, SharedState, type ThreadData, type ToThread,
} from "./heartbeat_messages.js";

const minInterval = 0.1;
const maxProgressReports = 400;
const maxOutputs = 16; // The master keeps 64 KiB in total.

const port = parentPort as MessagePort;
const data = workerData as ThreadData;
const shared = new SharedState(data.shared);
const transport = new Transport(data.login);
transport.masters.isConfirmed = true; // The thread sends nothing before the registration.

const news = new Map<string, JobNews>();
const killTimers = new Map<string, () => void>();
let status = { draining: false, lent: 0 };
let changed = new AbortController(); // aborts when the next heartbeat has something new
let omitsNews = false; // The last heartbeat was too large for a proxy.
let block: Block | undefined;

port.on("message", (message: ToThread) => {
  switch (message.type) {
    case "registered": {
      const { path, ttl, sent } = message;
      void keepLease(path, ttl, sent);
      void new BlockMonitor({ shared, started: data.started, transport, path, ttl, post, log, announce }).run();
      break;
    }
    case "status":
      status = { draining: message.draining, lent: message.lent };
      changed.abort();
      break;
    case "news":
      news.delete(message.id); // The latest news come last.
      if (message.news) news.set(message.id, message.news);
      changed.abort();
      break;
    case "kill_time":
      setKillTime(message.id, message.task, message.time);
  }
});
post({ type: "started" });

function post(message: FromThread): void {
  port.postMessage(message);
}

function announce(current: Block | undefined): void {
  block = current;
  changed.abort();
}

function setKillTime(id: string, task: string, time: number | undefined): void {
  killTimers.get(id)?.();
  killTimers.delete(id);
  if (time === undefined) return;
  killTimers.set(id, after(time - now(), () => kill(`the handler of ${task} has ignored its signal for too long`)));
}

async function keepLease(path: string, ttl: number, registered: number): Promise<void> {
  let renewed = registered;
  let rejection: ApiError | undefined;
  for (let failures = 0; shared.isLeaseSafe && !rejection; ) {
    const sent = now();
    const unsafe = AbortSignal.timeout(Math.max(0, Math.ceil((renewed + ttl * safePart - sent) * 1000)));
    try {
      const state = await sendHeartbeat(path, ttl, failures, unsafe);
      renewed = sent;
      failures = 0;
      omitsNews = false;
      shared.setSafeUntil(renewed + ttl * safePart);
      post({ type: "renewed", state });
      await sleep(minInterval, undefined);
      await sleep(Math.min(ttl / 5, 5) - (now() - sent), changed.signal).catch(() => undefined);
    } catch (error) {
      if (error instanceof ProxyLimitError) omitsNews = true;
      else if (error instanceof ApiError && error.status < 500 && error.status !== 429) rejection = error;
      if (!rejection) await transport.backOff(++failures, unsafe).catch(() => undefined);
    }
  }

  shared.setSafeUntil(0);
  post({ type: "lost", rejection: rejection && { message: rejection.message, code: rejection.code, status: rejection.status } });
  await sleep(killDelay(ttl, rejection?.code === "lease_expired" ? 0 : renewed + ttl - now()), undefined);
  if (shared.running > 0) kill("the lease has expired, and a handler that ignores its signal would overlap its next attempt");
}

async function sendHeartbeat(path: string, ttl: number, failures: number, signal: AbortSignal): Promise<wire.DrainState> {
  changed = new AbortController();
  const all = omitsNews ? [] : [...news.values()];
  const heartbeat: wire.Heartbeat = {
    ...status,
    progress: all.flatMap(({ progress }) => progress ?? []).slice(-maxProgressReports),
    output: all.flatMap(({ output }) => output ?? []).slice(-maxOutputs),
  };
  const hasUntriedMaster = failures + 1 < transport.masters.count;
  const timeout = hasUntriedMaster ? Math.min(ttl / 4, 3) : ttl / 3;
  const announced = block;
  const body = JSON.stringify(announced ? { ...heartbeat, blocked: true, block_reason: announced.reason } : heartbeat);
  const text = await transport.once({ method: "POST", path: `${path}/heartbeat`, body, timeout, signal });
  if (announced) announced.isKnownToMaster = true;
  return JSON.parse(text) as wire.DrainState;
}

/** Writes to stderr, because the logger and the console of a thread need the main thread. */
function log(message: string): void {
  try {
    writeSync(2, `mwqueue: ${message}\n`);
  } catch {
    // A full or closed pipe must not end this thread.
  }
}

/** Nothing else can stop JavaScript code on another thread. */
function kill(cause: string): void {
  log(`killing the process: ${cause}`);
  process.kill(process.pid, "SIGKILL");
}
