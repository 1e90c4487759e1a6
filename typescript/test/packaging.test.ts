// The ways in which a program loads the package.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { build } from "esbuild";
import * as mwqueue from "mwqueue";
import { cluster } from "./support/dev_cluster.js";
import { packageRoot, run, scratch } from "./support/processes.js";

/** Writes a project that imports and requires the package, and returns its main file. */
function writeProject(ending: string): string {
  const project = mkdtempSync(join(scratch, "project-"));
  mkdirSync(join(project, "node_modules"));
  symlinkSync(packageRoot, join(project, "node_modules/mwqueue"));
  cpSync(join(packageRoot, "test/programs/bundled.ts"), join(project, "bundled.ts"));
  writeFileSync(join(project, "required.cjs"), 'exports.required = { ...require("mwqueue"), ...require("mwqueue/testing") };');
  writeFileSync(join(project, "main.mjs"), `
    import assert from "node:assert/strict";
    import whole, { Client } from "mwqueue";
    import { DevCluster } from "mwqueue/testing";
    import { required } from "./required.cjs";
    assert.equal(typeof Client, "function");
    assert.deepEqual([required.Client, whole.Client, required.DevCluster], [Client, Client, DevCluster]);
    ${ending}
  `);
  return join(project, "main.mjs");
}

test("import and require load one copy of the package", async () => {
  await run(process.execPath, [writeProject("")]);
});

for (const format of ["cjs", "esm"] as const) {
  for (const minify of [false, true]) {
    test(`a producer and a worker run from one file: ${format}${minify ? ", minified" : ""}`, async () => {
      const entryPoints = [writeProject('import { main } from "./bundled.ts"; main();')];
      const outfile = join(scratch, format === "esm" ? "bundle.mjs" : "bundle.cjs");
      const { warnings, metafile } = await build({
        entryPoints, outfile, format, minify, bundle: true, platform: "node", metafile: true,
      });
      assert.deepEqual(warnings, []);
      assert.deepEqual(Object.keys(metafile.inputs).filter((file) => file.includes("opentelemetry")), []);
      assert.match(await run(process.execPath, [outfile], cluster.env), /^StepError 42\nTaskError: .*Promise\.race.*\nhalf$/);
    });
  }
}

test("a clone that is not compiled names the remedy", async () => {
  const project = mkdtempSync(join(scratch, "project-"));
  const clone = join(project, "node_modules/mwqueue");
  for (const name of ["package.json", "bin"]) cpSync(join(packageRoot, name), join(clone, name), { recursive: true });
  const names = Object.keys(mwqueue).filter((name) => name !== "default"); // bin/library.js must list each of them.
  writeFileSync(join(project, "main.mjs"), `import { ${names.join()} } from "mwqueue";`);
  writeFileSync(join(project, "main.cjs"), 'require("mwqueue");');
  for (const program of [join(project, "main.mjs"), join(project, "main.cjs"), join(clone, "bin/mwqueue.js")]) {
    await assert.rejects(run(process.execPath, [program]), /mwqueue is not compiled: run "npm install"/);
  }
});
