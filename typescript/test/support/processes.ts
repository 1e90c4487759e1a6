import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, existsSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

export const packageRoot = join(__dirname, "../../..");
export const mwBinary = process.env.MW_BINARY ?? "mw";
export const quiet = { info: () => undefined, warn: () => undefined };

/** This process's directory for temporary files. */
export const scratch = mkdtempSync(join(tmpdir(), "mwqueue-test-"));

// No test may find the developer's own queue.
for (const name of Object.keys(process.env)) if (name.startsWith("MW_") && name !== "MW_BINARY") delete process.env[name];
Object.assign(process.env, { MW_DATA: scratch, XDG_CONFIG_HOME: scratch, MW_ACCESS: "none" });
process.env.MW_CONNECT_TIMEOUT = "1m"; // A server may be slow to start on a busy machine.
delete process.env.NODE_TEST_CONTEXT; // Programs would report to this test's runner.

const children = new Set<ChildProcess>();
process.on("SIGTERM", () => process.exit(1));
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

type Env = Record<string, string>;

/** Polls until a function returns a truthy value. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const deadline = performance.now() + 120_000; performance.now() < deadline; await sleep(20)) {
    const value = await check();
    if (value) return value;
  }
  throw new Error(`timed out: ${check.toString()}`);
}

/** Runs a program, and returns its stdout. */
export async function run(program: string, args: string[], env: Env = {}, input = ""): Promise<string> {
  const running = promisify(execFile)(program, args, { env: { ...process.env, ...env }, timeout: 120_000 });
  running.child.stdin?.on("error", () => undefined).end(input);
  return (await running).stdout.trim();
}

export function linesOf(path: string): string[] {
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").filter(Boolean) : [];
}

/**
 * Returns a loopback address that refuses connections until the test listens on it. An idle connection from that
 * address keeps the kernel from giving its port to another process.
 */
export async function reservedAddress(): Promise<string> {
  const server = createServer((peer) => peer.unref()).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const holder = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, localAddress: "127.0.0.1" });
  await once(holder, "connect");
  return `127.0.0.1:${holder.unref().localPort}`;
}

/** Returns the instance in a worker's log. */
export function instanceIn(log: string): string {
  return /ready as (\S+)/.exec(log)?.[1] ?? "";
}

/** Ends a worker's lease. A test needs no short lease then, which a stall of the machine could end too early. */
export async function expire(instance: string, { url, token }: { url: string; token: string }): Promise<void> {
  const path = `/v1/remote-workers/${instance}/expire`;
  const request = { method: "POST", headers: { authorization: `Bearer ${token}` } };
  await eventually(async () => {
    for (const master of url.split(",")) {
      const response = await fetch(master + path, request).catch(() => undefined);
      await response?.text();
      if (response?.ok || response?.status === 410) return true;
    }
    return false;
  });
}

/** A process that a test can kill and start again. */
export class Daemon {
  output = "";
  child!: ChildProcess;
  exited!: Promise<string | number | null>;

  constructor(private readonly program: string, private readonly args: string[], private readonly env: Env = {}) {
    this.start();
  }

  /** Runs "mwqueue worker" with a file of test/programs. */
  static worker(file: string, flags: string[], env: Env): Daemon {
    const args = [join(packageRoot, "bin/mwqueue.js"), "worker", join(__dirname, "../programs", file), ...flags];
    return new Daemon(process.execPath, args, env);
  }

  start(): void {
    const child = spawn(this.program, this.args, { env: { ...process.env, ...this.env }, stdio: ["ignore", "pipe", "pipe"] });
    this.child = child;
    this.output = "";
    children.add(child);
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (this.output += String(data)));
    this.exited = once(child, "close").then(() => child.signalCode ?? child.exitCode);
  }

  async logged(pattern: RegExp): Promise<string> {
    const match = await eventually(() => pattern.exec(this.output)).catch(() => {
      throw new Error(`${this.program} has not printed ${String(pattern)}:\n${this.output}`);
    });
    return match[1] ?? match[0];
  }

  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.exited;
  }
}

/** A server and several masters in processes of their own, with tokens that are not an administrator's. */
export async function startCluster(masterCount: number, tlsFlags: string[] = []) {
  const data = mkdtempSync(join(scratch, "cluster-"));
  const server = new Daemon(mwBinary, ["server", "--listen=127.0.0.1:0", `--data=${data}`]);
  const admin = { MW_SERVERS: await server.logged(/127\.0\.0\.1:\d+/) };
  const masters: Daemon[] = [];
  const urls: string[] = [];
  while (masters.length < masterCount) {
    const address = await reservedAddress();
    const master = new Daemon(mwBinary, ["master", "--max-lost=100", `--api-listen=${address}`, ...tlsFlags], admin);
    await master.logged(new RegExp(address));
    masters.push(master);
    urls.push(`${tlsFlags.length > 0 ? "https" : "http"}://${address}`);
  }
  const mw = (...args: string[]): Promise<string> => run(mwBinary, args, admin);
  const url = urls.join();
  const user = { url, token: await mw("token", "create", "alice") };
  const worker = { url, token: await mw("token", "create", "node", "--role=worker") };
  const workerEnv = { MW_URL: url, MW_TOKEN: user.token, MW_WORKER_TOKEN: worker.token };
  const stop = async (): Promise<void> => void (await Promise.all([server, ...masters].map((daemon) => daemon.kill())));
  return { masters, mw, user, worker, workerEnv, stop };
}
