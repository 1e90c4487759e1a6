#!/bin/sh
# Copies the web UI's libraries and their licenses from npm to assets/vendor. To update a library,
# change its version here and run this script.
set -eu
out=$(cd "$(dirname "$0")" && pwd)/assets/vendor
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
npm install --silent --ignore-scripts --prefix . preact@11.3.0 htm@3.1.1 uplot@1.6.32 @dagrejs/dagre@3.1.5
cd node_modules
mkdir -p "$out"

# copy FILE NAME removes the link to a source map, and makes the import of Preact relative.
copy() { sed -e '/^\/\/# sourceMappingURL/d' -e 's|from"preact"|from"./preact.js"|' "$1" >"$out/$2"; }
copy preact/dist/preact.mjs preact.js
copy preact/hooks/dist/hooks.mjs preact-hooks.js
copy htm/dist/htm.mjs htm.js
copy @dagrejs/dagre/dist/dagre.esm.js dagre.js
copy uplot/dist/uPlot.min.css uplot.css
# uPlot's only minified build is a classic script.
{ cat uplot/dist/uPlot.iife.min.js; echo 'export default uPlot;'; } >"$out/uplot.js"

for name in preact htm uplot @dagrejs/dagre @dagrejs/graphlib; do
	printf '===== %s %s =====\n\n' "$name" "$(node -p "require('./$name/package.json').version")"
	cat "$name/LICENSE"
	echo
done >"$out/LICENSES.txt"
