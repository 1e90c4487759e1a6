// The queues under test. Each has a server that syncs every write, and one worker process.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { Queue, QueueEvents } from "bullmq";
import { Client, declareTask } from "mwqueue";

/** A running queue whose task returns its argument. */
export interface System {
  /** Submits a task, and resolves when the task is stored. */
  submit(n: number): Promise<{ result: Promise<number> }>;
  submitMany(numbers: number[]): Promise<Promise<number>[]>;
  close(): Promise<void>;
}

const children = new Set<ChildProcess>();
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));

export async function killProcesses(): Promise<void> {
  await Promise.all([...children].map((child) => child.kill("SIGKILL") && once(child, "exit")));
  children.clear();
}

/** Starts a process, and returns the first match in its output. */
function start(program: string, args: string[], env: NodeJS.ProcessEnv, ready: RegExp): Promise<string> {
  const child = spawn(program, args, { env, stdio: ["ignore", "pipe", "pipe"] });
  children.add(child);
  return new Promise((resolve, reject) => {
    let output = "";
    const scan = (data: Buffer): void => {
      output = output.slice(-10_000) + data.toString();
      const match = ready.exec(output);
      if (match) resolve(match[1] ?? match[0]);
    };
    child.stdout.on("data", scan);
    child.stderr.on("data", scan);
    child.on("error", reject).on("exit", () => reject(new Error(`${program} has exited:\n${output}`)));
  });
}

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

export async function startMw(directory: string, concurrency: number): Promise<System> {
  const mw = pathOf("../../../bin/mw");
  const env: NodeJS.ProcessEnv = { MW_ACCESS: "none", MW_DATA: directory, XDG_CONFIG_HOME: directory };
  env.MW_SERVERS = await start(mw, ["server", "--listen=127.0.0.1:0"], env, /127\.0\.0\.1:\d+/);
  const url = await start(mw, ["master", "--api-listen=127.0.0.1:0"], env, /API.*(http:\/\/[\d.:]+)/);
  const [token, workerToken] = ["user", "worker"].map((role) => {
    return execFileSync(mw, ["token", "create", role, `--role=${role}`], { env, stdio: "pipe" }).toString().trim();
  });
  await start(process.execPath, [pathOf("worker.js"), "mw", `${concurrency}`], { MW_URL: url, MW_TOKEN: workerToken }, /ready/);

  const client = new Client({ url, token });
  const echo = declareTask<number, number>("echo");
  return {
    submit: async (n) => ({ result: (await client.submit(echo, n)).result() }),
    submitMany: async (numbers) => (await client.submitMany(echo, numbers)).map((task) => task.result()),
    close: () => Promise.resolve(),
  };
}

export async function startBullMq(directory: string, concurrency: number): Promise<System> {
  const port = await freePort();
  const flags = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory, "--save", ""];
  await start("redis-server", [...flags, "--appendonly", "yes", "--appendfsync", "always"], process.env, /Ready to accept/);
  await start(process.execPath, [pathOf("worker.js"), "bullmq", `${concurrency}`, `${port}`], {}, /ready/);

  const connection = { host: "127.0.0.1", port };
  const queue = new Queue("echo", { connection, streams: { events: { maxLen: 1_000_000 } } }); // Trimming would lose results.
  const events = new QueueEvents("echo", { connection, lastEventId: "0" });
  await Promise.all([queue.waitUntilReady(), events.waitUntilReady()]);

  // One listener serves all jobs. Job.waitUntilFinished would add a request and several listeners per job.
  const waiting = new Map<number, (result: number) => void>();
  events.on("completed", ({ returnvalue }) => {
    const n = Number(returnvalue);
    waiting.get(n)?.(n);
    waiting.delete(n);
  });
  const resultOf = (n: number): Promise<number> => new Promise((resolve) => waiting.set(n, resolve));
  return {
    async submit(n) {
      const result = resultOf(n);
      await queue.add("echo", { n });
      return { result };
    },
    async submitMany(numbers) {
      const results = numbers.map(resultOf);
      await queue.addBulk(numbers.map((n) => ({ name: "echo", data: { n } })));
      return results;
    },
    close: async () => void (await Promise.all([queue.close(), events.close()])),
  };
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}
