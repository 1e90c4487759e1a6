#!/bin/bash
# "dist.sh VERSION" builds all release files into dist. The build is reproducible: every file gets the commit's
# timestamp, and the Go version is pinned.
set -euo pipefail
cd "$(dirname "$0")/../.."
version=$1 packages=$PWD/deploy/packages
export LC_ALL=C CGO_ENABLED=0 GOFLAGS='-tags=urfave_cli_no_docs -trimpath -buildvcs=false'
export GOAMD64=v1 GOARM64=v8.0 GOEXPERIMENT='' # override the local Go configuration
export GOTOOLCHAIN=go1.26.8                    # other Go versions download this toolchain
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/files"

archive() { # DIRECTORY NAME: writes a tar of DIRECTORY/NAME to stdout
	tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" --format=ustar -C "$1" -c "$2"
}

copyright() { # prints the license notices of mw and its dependencies
	cat LICENSE
	go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/mw | sort -u |
		{ cat; echo "$(go env GOVERSION) $(go env GOROOT)"; } | while read -r module dir; do
		for file in "$dir"/{LICENSE,LICENCE,COPYING,NOTICE}*; do
			[ ! -f "$file" ] || { printf '\n\n==== %s: %s\n\n' "$module" "${file##*/}" && cat "$file"; }
		done
	done
}

for system in linux darwin; do
	for arch in amd64 arm64; do
		echo "mw for $system, $arch"
		GOOS=$system GOARCH=$arch go build -ldflags "-s -w -X main.version=$version" -o "$work/$system-$arch" ./cmd/mw
	done
done
MW=$work/$(go env GOOS)-$(go env GOARCH) # the native binary
export MW
copyright > "$work/copyright"
(cd deploy/packages && GOOS='' GOARCH='' go build -o "$work/tools/" tool)

install() { # SYSTEM ARCH PREFIX, below $work/root
	rm -rf "$work/root"
	SYSTEM=$1 DESTDIR=$work/root PREFIX=$3 deploy/install.sh "$work/$1-$2"
	cp "$work/copyright" "$work/root$3/share/doc/mw/"
}

for system in linux darwin; do
	for arch in amd64 arm64; do
		install $system $arch /usr/local
		name=mw-$version-$system-$arch
		mv "$work/root/usr/local" "$work/$name"
		archive "$work" "$name" | gzip -9n > "$work/files/$name.tar.gz"
	done
done

for arch in amd64 arm64; do
	install linux $arch /usr
	gzip -9n "$work"/root/usr/share/man/man1/*
	find "$work/root" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
	for format in rpm deb; do
		[ $format = rpm ] || mv "$work"/root/usr/share/zsh/{site-functions,vendor-completions} # where Debian's zsh looks
		(cd "$packages" && ROOT=$work/root VERSION=$version ARCH=$arch \
			"$work/tools/nfpm" package --config nfpm.yaml --packager $format --target "$work/files/mw-$version-linux-$arch.$format")
	done
done

binaries=()
for platform in {linux,darwin}-{amd64,arm64}; do binaries+=("$platform=$work/$platform"); done
python3 python/build_backend.py "$work/files" "$version" "$work/copyright" "${binaries[@]}"
typescript/pack.sh "$work/files" "$work/copyright" "${binaries[@]}"
"$packages/chart.sh" "$version" "$work/files/mw-$version.tgz"

# Licenses are read from the local module cache, so nothing is downloaded; go.sum has already verified those
# modules. The first hashes in the output describe cyclonedx-gomod itself and differ between machines, so they
# are removed.
GOPROXY=off GOSUMDB=off "$work/tools/cyclonedx-gomod" bin -json -licenses -std -noserial -notimestamp -version "$version" "$work/linux-amd64" |
	sed -e '/^        "hashes": \[/,/^        \],/d' \
		-e "s|^  \"components\": \[|&\n    $("$packages/image.sh" component),|" > "$work/files/mw-$version.cdx.json"

for arch in amd64 arm64; do
	"$packages/image.sh" "$work/linux-$arch" "$work/copyright" $arch "$version" "$work/files/mw-$version-image-$arch.tar"
done

(cd "$work/files" && sha256sum -- * > SHA256SUMS)
rm -rf dist
mv "$work/files" dist
ls -l dist
