#!/usr/bin/env bash
# "pack.sh DIRECTORY [LICENSES SYSTEM-ARCH=BINARY ...]" compiles the package, and writes these files to the directory:
#
#   mwqueue-VERSION.tgz             the package without a binary, for an install from the file
#   npm-mwqueue-OS-CPU-VERSION.tgz  one binary, as the platform package @mwqueue/OS-CPU
#   npm-mwqueue-VERSION.tgz         the package for a registry, with the platform packages as optional dependencies
#
# A clone and the first file must not list the platform packages, because "npm ci" fails if the registry lacks them.
# The tarballs also lack the script "prepare", which only a clone needs, and which npm would report as an install script.
set -euo pipefail
destination=$(realpath "${1:?usage: pack.sh DIRECTORY [LICENSES SYSTEM-ARCH=BINARY ...]}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
source=$(cd "$(dirname "$0")" && pwd) licenses=${2:-}

pack() { # FOLDER PREFIX: packs a folder of $work
	local file
	file=$(cd "$work/$1" && npm pack --loglevel=warn --pack-destination "$work")
	mv "$work/$file" "$destination/$2$file"
}

# platform_manifest OS CPU prints a platform package's package.json.
# - It has no "libc", because the binary is static.
# - It has no "bin", which would hide an installed mw from npm scripts.
# - "preferUnplugged" makes Yarn unpack the binary.
platform_manifest() {
	node - "$source/package.json" "$@" <<-'END'
		const [manifest, os, cpu] = process.argv.slice(2);
		const { version, license, repository } = require(manifest);
		const name = `@mwqueue/${os}-${cpu}`, description = `The mw binary for ${os}-${cpu}, which the package mwqueue runs`;
		const fields = { name, version, description, license, repository, os: [os], cpu: [cpu], preferUnplugged: true };
		console.log(JSON.stringify({ ...fields, publishConfig: { access: "public" } }, null, 2));
	END
}

node "$source/prepare.js"
mkdir "$work/mwqueue"
cp -R "$source"/{LICENSE,README.md,package.json,bin,dist} "$work/mwqueue"
(cd "$work/mwqueue" && npm pkg delete scripts devDependencies)
pack mwqueue ""
[ $# -gt 2 ] || exit 0

version=$(node -p 'require(process.argv[1]).version' "$source/package.json")
for binary in "${@:3}"; do
	platform=${binary%%=*}
	platform=${platform/amd64/x64} # Node's name for that architecture
	mkdir -p "$work/$platform/bin"
	install -m 755 "${binary#*=}" "$work/$platform/bin/mw"
	install -m 644 "$source/LICENSE" "$work/$platform/LICENSE"
	install -m 644 "$licenses" "$work/$platform/NOTICES"
	platform_manifest "${platform%-*}" "${platform#*-}" > "$work/$platform/package.json"
	pack "$platform" npm-
	(cd "$work/mwqueue" && npm pkg set "optionalDependencies.@mwqueue/$platform=$version")
done
pack mwqueue npm-
