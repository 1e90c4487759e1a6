// How "mwqueue dev" and DevCluster find and run the mw binary.
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, test, type TestContext } from "node:test";
import { buildSync } from "esbuild";
import { Daemon, mwBinary, packageRoot, run, scratch } from "./support/processes.js";

const platformPackage = `@mwqueue/${process.platform}-${process.arch}`;
const command = join(packageRoot, "bin/mwqueue.js");
const withoutMw = { MW_BINARY: "", PATH: scratch };

function writeScript(path: string, script: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return path;
}

/** Installs a released package as pnpm does: the project cannot resolve the platform package. */
function install(packagedScript?: string) {
  const project = mkdtempSync(join(scratch, "project-"));
  const store = join(project, "store/node_modules");
  for (const name of ["bin", "dist"]) cpSync(join(packageRoot, name), join(store, "mwqueue", name), { recursive: true });
  const cloned = JSON.parse(readFileSync(join(packageRoot, "package.json"), "utf8")) as object;
  const manifest = { ...cloned, optionalDependencies: { [platformPackage]: "1.0.0" } };
  writeFileSync(join(store, "mwqueue/package.json"), JSON.stringify(manifest));
  if (packagedScript) {
    writeScript(join(store, platformPackage, "bin/mw"), packagedScript);
    writeFileSync(join(store, platformPackage, "package.json"), "{}");
  }
  mkdirSync(join(project, "node_modules"));
  symlinkSync(join(store, "mwqueue"), join(project, "node_modules/mwqueue"));
  return { project, command: join(store, "mwqueue/bin/mwqueue.js") };
}

describe("finding the binary", { concurrency: true }, () => {
  test("MW_BINARY overrides the PATH, which overrides the platform package", async () => {
    const { project, command } = install('echo packaged "$@"');
    const PATH = dirname(writeScript(join(project, "path/mw"), "echo path"));
    const MW_BINARY = writeScript(join(project, "chosen"), "echo chosen");
    const dev = (env: Record<string, string>) => run(process.execPath, [command, "dev", "--help"], { ...withoutMw, ...env });
    mkdirSync(join(project, "mw"));

    assert.equal(await dev({ PATH, MW_BINARY }), "chosen");
    assert.equal(await dev({ PATH }), "path");
    assert.equal(await dev({ PATH: project }), "packaged dev --help"); // A directory is not a program.
    await assert.rejects(dev({ PATH, MW_BINARY: "/missing" }), { code: 1, stderr: /cannot start mw: spawn \/missing ENOENT/ });
  });

  test("the error for a missing binary names a remedy that fits the install", async () => {
    const dev = (program: string) => run(process.execPath, [program, "dev"], withoutMw);
    await assert.rejects(dev(install().command), { code: 1, stderr: /is not installed; run "npm install --include=optional"/ });
    await assert.rejects(dev(command), { code: 1, stderr: /is not installed; install mw .*PATH, or set MW_BINARY\n$/ });
  });

  test("DevCluster starts the platform package's binary, also from a bundle", async () => {
    const { project } = install(`PATH='${process.env.PATH}' exec '${mwBinary}' "$@"`);
    const main = join(project, "main.mjs");
    writeFileSync(main, 'import { DevCluster } from "mwqueue/testing"; await (await DevCluster.start()).stop();');
    buildSync({ entryPoints: [main], outfile: join(project, "bundle.mjs"), bundle: true, format: "esm", platform: "node" });
    for (const file of ["main.mjs", "bundle.mjs"]) {
      await run("/bin/sh", ["-c", 'cd "$0" && exec "$@"', project, process.execPath, file], withoutMw);
    }
  });
});

// Daemon.exited also waits for mw, which shares the output.
describe("mwqueue dev", { concurrency: 2, timeout: 240_000 }, () => {
  async function startDev(t: TestContext, launcher: string[] = [], env = {}) {
    const MW_DATA = mkdtempSync(join(scratch, "dev-"));
    const flags = ["--workers=1", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0"];
    const [program = "", ...args] = [...launcher, process.execPath, command, "dev", ...flags];
    const dev = new Daemon(program, args, { MW_DATA, ...env });
    t.after(() => dev.kill());
    await dev.logged(/Ctrl-C/);
    const login = join(MW_DATA, "dev-login.json"); // Only a graceful shutdown removes it.
    assert.ok(existsSync(login));
    return { dev, login };
  }

  for (const [signal, result] of [["SIGINT", 0], ["SIGTERM", 0], ["SIGHUP", 0], ["SIGKILL", "SIGKILL"]] as const) {
    test(`stops the queue gracefully after ${signal}`, async (t) => {
      const { dev, login } = await startDev(t);
      dev.child.kill(signal);
      assert.equal(await dev.exited, result);
      assert.ok(!existsSync(login));
    });
  }

  test("stops the queue after SIGTERM has ended only the shell that npm runs it in", async (t) => {
    const { dev, login } = await startDev(t, ["sh", "-c", '"$@"; exit', "sh"], { npm_lifecycle_event: "npx" });
    dev.child.kill("SIGTERM");
    await dev.exited;
    assert.ok(!existsSync(login));
  });

  for (const [script, result] of [["exit 7", 7], ["kill -INT $$", "SIGINT"], ["kill -PIPE $$", 141]] as const) {
    test(`ends with ${result} after mw's "${script}"`, async () => {
      const MW_BINARY = writeScript(join(scratch, `ends-${result}`), script);
      assert.equal(await new Daemon(process.execPath, [command, "dev"], { MW_BINARY }).exited, result);
    });
  }
});
