// npm runs this script before it packs this folder, or installs it into a project. It compiles the package.
// An install from a folder does not provide the folder's development tools, so the script installs them first.
const { execSync } = require("node:child_process");
const { existsSync, rmSync } = require("node:fs");

process.chdir(__dirname);
if (!existsSync("node_modules/typescript")) {
  const flags = "--ignore-scripts --include=dev --global=false --dry-run=false --no-audit --no-fund --prefix .";
  execSync(`npm ci ${flags}`, { stdio: ["ignore", 2, 2] });
}
rmSync("dist", { recursive: true, force: true });
execSync("node node_modules/typescript/bin/tsc", { stdio: ["ignore", 2, 2] });
