#!/usr/bin/env bash
# "test_install.sh [TARBALL]" installs the package into a project outside the repository, from the tarball or else from
# a fresh copy of this folder. It runs the README's example as TypeScript, as an ES module and as CommonJS, and then
# the Express example. It needs the npm registry, and mw in MW_BINARY or in the PATH.
set -euo pipefail
repository=$(cd "$(dirname "$0")/.." && pwd) package=${1:+$(realpath "$1")} work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -rf "$work"' EXIT

if [ -z "$package" ]; then
	package=$work/clone
	mkdir "$package"
	tar -C "$repository/typescript" --exclude={./node_modules,./dist,./build} -c . | tar -C "$package" -x
elif [ "$(tar -xzOf "$package" package/package.json | grep -cE '"(scripts|optionalDependencies)"')" != 0 ]; then
	echo "the tarball has an install script or optional dependencies; use mwqueue-VERSION.tgz from pack.sh" >&2
	exit 1
fi
mkdir "$work/app"
cd "$work/app"
cp "$repository"/examples/typescript/{*.ts,package.json,tsconfig.json} .
npm pkg delete dependencies.mwqueue
npm install --no-audit --no-fund "$package"

sed -n '/^```ts$/,/^```$/{/^```/!p}' "$repository/README.md" > words.ts
sed 's/text: string/text/' words.ts > words.mjs
{ echo 'const { Client, Worker, defineTask } = require("mwqueue"); (async () => {'; tail -n +2 words.mjs; echo '})();'; } > words.cjs
npm run --silent build

# await_line FILE PATTERN prints the first match in a file, as soon as it appears.
await_line() {
	for _ in {1..600}; do grep -sEom1 "$2" "$1" && return; sleep 0.1; done
	cat "$1" >&2
	return 1
}

unset MW_URL MW_TOKEN
export MW_DATA=$work/data XDG_CONFIG_HOME=$work
node_modules/.bin/mwqueue dev --workers=1 --listen=127.0.0.1:0 --api-listen=127.0.0.1:0 > dev.log 2>&1 &
await_line "$MW_DATA/dev-login.json" url > /dev/null
for program in dist/words.js words.mjs words.cjs; do
	[ "$(timeout 60 node $program | tail -1)" = 3 ]
	echo "ok: $program"
done

node_modules/.bin/mwqueue worker dist/tasks.js &
PORT=0 node dist/server.js > server.log &
url=$(await_line server.log 'http://\S+')/searches
id=$(curl -fsS "$url" -H 'Content-Type: application/json' -d '{"below": 100}' | cut -d'"' -f4)
for _ in {1..12}; do
	[ "$(curl -fsS "$url/$id")" != '{"primes":25}' ] || { echo "ok: the Express example"; exit; }
done
exit 1
