#!/usr/bin/env bash
# Checks the repository's JavaScript with ESLint and tsc. exempt.txt lists the vendored files and the files that
# predate the check; do not add other files to it. typescript/test.sh checks that package.
# The tools are installed once, outside the repository.
set -euo pipefail
cd "$(dirname "$0")/../../.."
here=internal/testing/jscheck ui=internal/api/webui

tools=${XDG_CACHE_HOME:-$HOME/.cache}/mw/javascript-$(cat $here/package{,-lock}.json | cksum | cut -d' ' -f1)
if [ ! -e "$tools/installed" ]; then
	mkdir -p "$tools"
	cp $here/package{,-lock}.json "$tools"
	(cd "$tools" && npm ci --ignore-scripts --no-audit --no-fund && touch installed)
fi
export PATH=$tools/node_modules/.bin:$PATH NODE_PATH=$tools/node_modules

# typecheck IGNORED ARGUMENT... runs tsc, which also checks imported files. Errors in the IGNORED paths do not count.
typecheck() {
	local report
	report=$(tsc --checkJs --noEmit --pretty false --target es2023 --module preserve --skipDefaultLibCheck $ui/wire.d.ts "${@:2}") ||
		[ $? = 2 ] || { echo "tsc failed: $report"; return 1; }
	! grep '^[^ ]' <<< "$report" | grep -vF "$(sed 's/$/(/' <<< "$1")"
}

files=$(git ls-files --cached --others --exclude-standard --exclude node_modules '*.js' '*.mjs' '*.cjs' ':!typescript' | grep -vxFf $here/exempt.txt)
eslint --config $here/eslint.config.cjs --max-warnings 0 $files
typecheck "$(cat $here/exempt.txt)" --strict $(grep -v "^$here/" <<< "$files")

# The whole web UI is checked against the API's types, without --strict.
typecheck "$(ls $ui/assets/vendor/*.js)" $ui/assets/{.,lib,views}/*.js
