#!/usr/bin/env bash
# "pack.sh DIRECTORY" compiles the package, and writes its tarball to the directory. The tarball's package.json lacks
# the script "prepare", which only a clone needs, and which npm would report as an install script.
set -euo pipefail
destination=$(realpath "${1:?usage: pack.sh DIRECTORY}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$(dirname "$0")"

node prepare.js
cp -R LICENSE README.md package.json bin dist "$work"
cd "$work"
npm pkg delete scripts devDependencies
npm pack --loglevel=warn --pack-destination "$destination"
