#!/usr/bin/env bash
# Compiles, lints and tests the package against bin/mw. The arguments are passed to "node --test".
set -euo pipefail
cd "$(dirname "$0")"
export MW_BINARY=${MW_BINARY:-$PWD/../bin/mw} PATH=$PWD/node_modules/.bin:$PATH

[ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --ignore-scripts --no-audit --no-fund
node prepare.js
rm -rf build
tsc --project tsconfig.test.json
eslint --max-warnings 0 .
node --test --test-concurrency=3 --test-timeout=300000 "$@" build/test/*.test.js
