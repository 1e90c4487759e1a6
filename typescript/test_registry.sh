#!/usr/bin/env bash
# "test_registry.sh DIRECTORY" publishes the npm-*.tgz of pack.sh to a private registry on loopback. It installs them into
# projects outside the repository, and uses them without mw in the PATH. Other packages come from the npm registry.
set -euo pipefail
files=$(realpath "${1:?usage: test_registry.sh DIRECTORY}") work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -rf "$work"' EXIT
trap 'echo "FAILED: $BASH_COMMAND" >&2' ERR
cd "$work"

# The new PATH has every program except mw.
mkdir bin
IFS=: read -ra directories <<< "$PATH"
for directory in "${directories[@]}"; do ln -s "$directory"/* bin 2> /dev/null || true; done
rm -f bin/mw
unset "${!MW_@}"
export PATH=$work/bin MW_DATA=$work/data XDG_CONFIG_HOME=$work
export npm_config_audit=false npm_config_fund=false npm_config_loglevel=error npm_config_ignore_scripts=true

eventually() { # COMMAND…
	for _ in {1..600}; do "$@" && return; sleep 0.1; done
	return 1
}

project() { # NAME: creates an empty project, and changes to it
	mkdir "$work/$1"
	cd "$work/$1"
	echo '{ "private": true, "type": "module" }' > package.json
}

project registry
npm install verdaccio@6.8.0 > /dev/null
# The registry has no uplink, so it serves only what this script publishes.
node - > log 2>&1 <<'END' &
const packages = { "**": { access: "$all", publish: "$all" } };
const config = { self_path: process.cwd(), storage: "storage", packages, max_body_size: "100mb", log: { level: "warn" } };
require("verdaccio").runServer(config).then((app) => {
  const server = app.listen(0, "127.0.0.1", () => require("node:fs").writeFileSync("port", String(server.address().port)));
});
END
eventually test -s port || { cat log; exit 1; }
address=127.0.0.1:$(cat port)
registry=("--registry=http://$address" "--@mwqueue:registry=http://$address" "--//$address/:_authToken=none" "--cache=$work/cache")
for tarball in "$files"/npm-*.tgz; do npm publish "${registry[@]}" --tag=latest "$tarball" > /dev/null; done

project app
npm install --save-dev vitest@4.1.12 > /dev/null
npm install "${registry[@]}" mwqueue > /dev/null
[ "$(echo node_modules/@mwqueue/*/bin/mw)" = "node_modules/@mwqueue/$(node -p 'process.platform + "-" + process.arch')/bin/mw" ]
echo "ok: npm installs only this platform's binary"

cat > trial.test.ts <<'END'
import { defineTask } from "mwqueue";
import { DevCluster } from "mwqueue/testing";
import { afterAll, beforeAll, expect, test } from "vitest";

const mails: string[] = [];
const trial = defineTask("trial", { durable: true }, async (user: string, job) => {
  await job.step("welcome", () => mails.push(`welcome, ${user}`));
  await job.sleep("trial", "30d");
  await job.step("goodbye", () => mails.push(`goodbye, ${user}`));
  return "expired";
});

let cluster: DevCluster;
beforeAll(async () => {
  cluster = await DevCluster.start();
  cluster.startWorker([trial]);
});
afterAll(() => cluster.stop());

test("a trial expires after 30 days", async () => {
  const task = await cluster.client.submit(trial, "ada");
  await cluster.skipSleep(task);
  expect(await task.result()).toBe("expired");
  expect(mails).toEqual(["welcome, ada", "goodbye, ada"]);
});
END
npx --no vitest run --testTimeout=60000 --hookTimeout=60000 > log 2>&1 || { cat log; exit 1; }
echo "ok: Vitest tests a durable function that sleeps for 30 days"

# The pipe ends only when npx and all of its descendants have exited.
mkfifo output
timeout 120 cat output > log &
reader=$!
npx --no mwqueue dev --listen=127.0.0.1:0 --api-listen=127.0.0.1:0 > output 2>&1 &
npx=$!
eventually grep -q Ctrl-C log || { cat log; exit 1; }
[ "$(MW_ACCESS=none MW_SERVERS=$(sed -n 's/^server  *//p' log) npx --no mwqueue submit 'echo hello')" = hello ]
kill $npx
wait $reader
[ ! -e "$MW_DATA/dev-login.json" ]
echo "ok: npx mwqueue dev runs a task, and stops gracefully"

project production
npm install "${registry[@]}" --package-lock-only mwqueue > /dev/null
npm ci "${registry[@]}" --omit=optional > /dev/null
node -e 'require("mwqueue")'
[[ $(npx --no mwqueue dev 2>&1) = *'is not installed; run "npm install --include=optional"'* ]]
npm install "${registry[@]}" --include=optional > /dev/null
npx --no mwqueue version > /dev/null
echo "ok: an install can omit the binary, and the error's remedy adds it"
