// A real queue for tests. It depends on no test runner.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "./client/client.js";
import { taskPath } from "./client/connection.js";
import { resolveRef } from "./client/task_ids.js";
import { hasCode } from "./errors.js";
import type { WaitOptions } from "./http/abort.js";
import { type Login, readLogin } from "./http/login.js";
import { Transport } from "./http/transport.js";
import { spawnMw } from "./mw_binary.js";
import type { AnyTask } from "./task_definition.js";
import type { WorkerOptions } from "./worker/settings.js";
import { Worker } from "./worker/worker.js";

const patience = 60_000; // milliseconds
const pollInterval = 20;

/** A private `mw dev` on free ports, with temporary data. */
export class DevCluster {
  readonly client: Client;
  /** The environment variables that connect a process, or a `new Client()`, to this cluster. */
  readonly env: { MW_URL: string; MW_TOKEN: string };
  readonly #transport: Transport;
  readonly #stopProcess: () => Promise<void>;
  readonly #stopping = new AbortController();
  readonly #workers: Promise<void>[] = [];

  private constructor(login: Login, stopProcess: () => Promise<void>) {
    this.client = new Client({ url: login.url, token: login.token });
    this.env = { MW_URL: login.url, MW_TOKEN: login.token };
    this.#transport = new Transport(login);
    this.#stopProcess = stopProcess;
  }

  /** Starts the queue, and waits until it is ready. It uses MW_BINARY, `mw` from the PATH, or else the package's binary. */
  static async start(): Promise<DevCluster> {
    const directory = mkdtempSync(join(tmpdir(), "mwqueue-"));
    let child: ChildProcess | undefined;
    const kill = (): void => {
      child?.kill("SIGKILL");
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    };
    const stop = async (): Promise<void> => {
      process.off("exit", kill);
      if (child?.kill("SIGKILL")) await once(child, "exit");
      kill();
    };
    process.on("exit", kill);
    try {
      child = await spawnDev(directory);
      return new DevCluster(await awaitLogin(child, directory), stop);
    } catch (error) {
      await stop();
      throw error;
    }
  }

  /** Runs a worker in this process until it is closed or the cluster stops. */
  startWorker(tasks: readonly AnyTask[], options: WorkerOptions = {}): Worker {
    const logger = { info: () => undefined, warn: console.warn };
    const { MW_URL: url, MW_TOKEN: token } = this.env;
    const worker = new Worker(tasks, { url, token, drainTimeout: "0s", logger, ...options });
    this.#workers.push(worker.run({ signal: this.#stopping.signal })); // The test runner reports a rejection.
    return worker;
  }

  /** Waits until a durable function is suspended with a timer, and then ends its sleep or times out its receive. */
  async skipSleep(task: { readonly id: string }, { signal }: WaitOptions = {}): Promise<void> {
    const { id } = await resolveRef(this.#transport, task, signal);
    for (const deadline = performance.now() + patience; performance.now() < deadline; await sleep(pollInterval)) {
      try {
        await this.#transport.once({ method: "POST", path: `${taskPath(id)}/wake`, signal });
        return;
      } catch (error) {
        if (hasCode(error, "finished")) await this.client.task(id).result(); // The task's own error is more useful.
        if (!hasCode(error, "not_suspended")) throw error;
      }
    }
    throw new Error(`${task.id} has not started a sleep within a minute; is a worker running?`);
  }

  /** Stops the workers and the cluster, and deletes its data. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.allSettled(this.#workers);
    await this.#stopProcess();
  }
}

function spawnDev(directory: string): Promise<ChildProcess> {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("MW_"));
  // A stall of a busy test machine must not end a session.
  const env = { ...Object.fromEntries(inherited), MW_DATA: directory, XDG_CONFIG_HOME: directory, MW_SESSION_TIMEOUT: "40s" };
  const flags = ["--workers=1", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0", `--data=${directory}`];
  const log = openSync(join(directory, "log"), "w");
  return spawnMw(["dev", ...flags], { env, stdio: ["ignore", log, log] }).finally(() => closeSync(log));
}

async function awaitLogin(child: ChildProcess, directory: string): Promise<Login> {
  for (const deadline = performance.now() + patience; performance.now() < deadline; await sleep(pollInterval)) {
    const login = readLogin(join(directory, "dev-login.json"));
    if (login) return login;
    if (child.exitCode !== null || child.signalCode !== null) break;
  }
  throw new Error(`mw dev did not start:\n${readFileSync(join(directory, "log"), "utf8")}`);
}
