// Finds and starts the mw binary.
import { type ChildProcess, spawn, type SpawnOptions } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { ConfigError } from "./errors.js";
import { toError } from "./values/thrown.js";

/** pack.sh builds one such package for each platform. */
const platformPackage = `@mwqueue/${process.platform}-${process.arch}`;
const otherSources = "add mw to PATH, or set MW_BINARY";

/**
 * Starts the program in MW_BINARY, or else mw from the PATH, or else the platform package's binary.
 * The program receives SIGTERM if this process ends first.
 */
export async function spawnMw(args: string[], options: SpawnOptions): Promise<ChildProcess> {
  const start = async (program: string): Promise<ChildProcess> => {
    try {
      const child = spawn(program, args, options);
      await once(child, "spawn");
      stopWithThisProcess(child);
      return child;
    } catch (error) {
      throw new ConfigError(`cannot start mw: ${toError(error).message}; ${otherSources}`);
    }
  };
  if (process.env.MW_BINARY) return start(process.env.MW_BINARY);
  return start("mw").catch(() => start(packagedBinary()));
}

function packagedBinary(): string {
  let remedy = `install mw (https://github.com/mwqueue/mw), and ${otherSources}`;
  try {
    // The build for bundlers has no __filename. With pnpm, only mwqueue itself can resolve its dependencies.
    const origin = resolve(typeof __filename === "string" ? __filename : "package.json");
    const ownRequire = createRequire(createRequire(origin).resolve("mwqueue/package.json"));
    const { optionalDependencies } = ownRequire("./package.json") as { optionalDependencies?: Record<string, string> };
    // Only the package from a registry lists the platform packages.
    if (optionalDependencies?.[platformPackage]) remedy = `run "npm install --include=optional", ${otherSources}`;
    return join(dirname(ownRequire.resolve(`${platformPackage}/package.json`)), "bin", "mw");
  } catch {
    throw new ConfigError(`cannot start mw: it is not in PATH, and ${platformPackage} is not installed; ${remedy}`);
  }
}

/** No handler runs after SIGKILL, so a shell waits for the end of a pipe that only this process holds open. */
function stopWithThisProcess(child: ChildProcess): void {
  const args = ["-c", 'read -r line; kill "$0"', String(child.pid)];
  const watchdog = spawn("/bin/sh", args, { stdio: ["pipe", "ignore", "ignore"], detached: true });
  watchdog.on("error", () => undefined); // mw also runs in an image without a shell.
  child.once("exit", () => watchdog.kill("SIGKILL"));
}
