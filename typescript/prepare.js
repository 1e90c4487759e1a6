// npm runs this script before it packs this folder, or installs it into a project. It compiles the package twice:
//
// - Node.js loads the CommonJS modules in dist, for both import and require.
// - Bundlers load the ES modules in dist/esm, also for both, through the export condition "module". They cannot
//   convert a require of a built-in module to an import.
//
// Either way, a program has one copy of the package's classes and state.
const { execSync } = require("node:child_process");
const { appendFileSync, existsSync, rmSync, writeFileSync } = require("node:fs");
const { basename } = require("node:path");
const manifest = require("./package.json");

const target = { platform: "node", target: "node20.3" };

process.chdir(__dirname);
installTools();
const esbuild = require("esbuild");
rmSync("dist", { recursive: true, force: true });
execSync("node node_modules/typescript/bin/tsc", { stdio: ["ignore", 2, 2] });
compileForBundlers();
writeEmbedded();

/** An install from a folder does not provide the folder's development tools. */
function installTools() {
  if (Object.keys(manifest.devDependencies).every((name) => existsSync(`node_modules/${name}`))) return;
  const flags = "--ignore-scripts --include=dev --include=optional --global=false --dry-run=false --no-audit --no-fund";
  execSync(`npm ci ${flags} --prefix .`, { stdio: ["ignore", 2, 2] });
}

function compileForBundlers() {
  esbuild.buildSync({ ...target, entryPoints: ["src/**/*.ts"], format: "esm", outdir: "dist/esm" });
  rmSync("dist/esm/embedded.d.js");
  writeFileSync("dist/esm/package.json", '{ "type": "module" }\n');
  for (const { module: entry } of Object.values(manifest.exports)) {
    // As in Node.js, the default import has all exports.
    if (entry) appendFileSync(entry, `export * as default from "./${basename(entry)}";\n`);
  }
}

/** Writes the module that src/embedded.d.ts declares. */
function writeEmbedded() {
  const thread = esbuild.buildSync({ ...target, entryPoints: ["src/worker/heartbeat_thread.ts"], bundle: true, write: false });
  const values = Object.entries({ version: manifest.version, heartbeatScript: thread.outputFiles[0].text });
  for (const [file, prefix] of [["dist/embedded.js", "exports."], ["dist/esm/embedded.js", "export const "]]) {
    writeFileSync(file, values.map(([name, value]) => `${prefix}${name} = ${JSON.stringify(value)};\n`).join(""));
  }
}
