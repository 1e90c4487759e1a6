#!/bin/bash
# "image.sh PROGRAM COPYRIGHT ARCH VERSION FILE" builds an image with mw and three of Debian's packages, without Docker.
# FILE works with "docker load" and is also an OCI layout. ../Dockerfile builds an equivalent image.
# With USE_INSTALLED=1, the image gets this machine's versions of those packages, and nothing is downloaded.
#
# "image.sh component" prints the CycloneDX component entries for those packages.
set -euo pipefail

# The versions are pinned to make the image reproducible. When Debian replaces one, this script fails and prints
# the new version; update the version and the checksums here.
declare -A versions=([bash-static]=5.2.15-2+b13 [busybox-static]=1:1.35.0-4+deb12u1+b1 [ca-certificates]=20250419~deb12u2)
declare -A sums=(
	[bash-static:amd64]=f62e37fc6c2c14417f270323066b4c621db5dc151a26f7a1f58e3fc24111d1c8
	[bash-static:arm64]=b592f626c16f70b65dc44a8018a49bd115c97249102f6a41260b10d9aa6428eb
	[busybox-static:amd64]=3d3fdbe91d4660c873e14b092c213fe81c1da6362daa236eb25d0171eb108744
	[busybox-static:arm64]=732c9135564fc71337e0e05fb4da4d11e6c28c1834bce3e405e575afef2a52f5
	[ca-certificates:all]=b9f76b5271a7ac373fd5e7e1b5b826a71ddd702b42a0d104955ecb1acfffc94b
)
component() { # TYPE PACKAGE
	printf '{"type":"%s","name":"%s","version":"%s","scope":"optional","description":"only in the images","purl":"%s"}' \
		"$1" "$2" "${versions[$2]}" "pkg:deb/debian/$2@${versions[$2]//+/%2B}"
}
if [ "$1" = component ]; then
	echo "$(component application bash-static),$(component application busybox-static),$(component file ca-certificates)"
	exit
fi

program=$1 copyright=$2 arch=$3 version=$4 file=$5
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

debian() { # runs apt-get for Debian 12 on ARCH without changing this machine's packages
	local arch=$1 state=$work/apt-$1
	shift
	mkdir -p "$state"/{lists,archives}/partial
	printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/%s main\n' \
		'debian bookworm' 'debian-security bookworm-security' > "$state/sources.list"
	apt-get -qq -o APT::Architecture="$arch" -o APT::Architectures::="$arch" -o APT::Sandbox::User=root -o Acquire::Languages=none \
		-o Dir::Etc::sourcelist="$state/sources.list" -o Dir::Etc::sourceparts=/dev/null \
		-o Dir::State="$state" -o Dir::State::status=/dev/null -o Dir::Cache="$state" "$@"
}

unpack() { # PACKAGE ARCH: extracts the package into $work/ARCH
	local sum=${sums[$1:$2]:-${sums[$1:all]}}
	local kept=${XDG_CACHE_HOME:-$HOME/.cache}/mw-dist/$1-$sum.deb
	if [ ! -f "$kept" ]; then
		mkdir -p "$(dirname "$kept")"
		debian "$2" update
		(cd "$work" && debian "$2" download "$1=${versions[$1]}") || {
			echo "image.sh: Debian has replaced the pinned $1: $(debian "$2" --print-uris download "$1")" >&2
			exit 1
		}
		mv "$work/$1"_*.deb "$kept"
	fi
	echo "$sum  $kept" | sha256sum --check --quiet
	dpkg-deb -x "$kept" "$work/$2"
}

files=/ native=/ # the native busybox is needed to list the applet names
if [ -z "${USE_INSTALLED:-}" ]; then
	here=$(dpkg --print-architecture)
	files=$work/$arch native=$work/$here
	unpack bash-static "$arch"
	unpack busybox-static "$arch"
	unpack ca-certificates "$arch"
	[ -d "$native" ] || unpack busybox-static "$here"
fi

root=$work/root
mkdir -p "$root"/{bin,sbin,etc/mw,etc/ssl/certs,root,tmp,usr/bin,usr/sbin,usr/share/doc/mw,var/lib/mw}
chmod 1777 "$root/tmp"
install -m 755 "$program" "$root/usr/bin/mw"
install -m 644 "$copyright" "$root/usr/share/doc/mw/copyright"
cp -r "$files/usr/share/doc/busybox-static" "$root/usr/share/doc"
install -D -m 644 {"$files","$root"}/usr/share/doc/bash-static/copyright
install -D -m 644 {"$files","$root"}/usr/share/doc/ca-certificates/copyright
awk 1 "$files"/usr/share/ca-certificates/mozilla/*.crt > "$root/etc/ssl/certs/ca-certificates.crt"
install -m 755 "$files/bin/bash-static" "$root/bin/bash"
install -m 755 "$files/bin/busybox" "$root/bin/busybox"
"$native/bin/busybox" --list-full | while read -r name; do
	[ -e "$root/$name" ] || ln -s /bin/busybox "$root/$name"
done
printf 'root:x:0:0:root:/root:/bin/sh\nmw:x:999:999:mw worker:/tmp:/bin/sh\n' > "$root/etc/passwd"
printf 'root:x:0:\nmw:x:999:\n' > "$root/etc/group"

archive() { # DIRECTORY: writes a tar of its contents to stdout
	(cd "$1" && tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" --format=ustar -c -- *)
}

blob() { # TYPE: stores stdin as a blob and prints its JSON descriptor
	cat > "$work/blob"
	local sum
	sum=$(sha256sum < "$work/blob" | cut -d' ' -f1)
	printf '{"mediaType":"application/vnd.oci.image.%s+%s","digest":"sha256:%s","size":%d}' \
		"${1% *}" "${1#* }" "$sum" "$(stat -c %s "$work/blob")"
	mv "$work/blob" "$layout/blobs/sha256/$sum"
}
digest() { sed 's/.*"sha256:\([0-9a-f]*\)".*/\1/' <<< "$1"; }

layout=$work/layout
mkdir -p "$layout/blobs/sha256"
created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
archive "$root" > "$work/layer.tar"
layer=$(gzip -n < "$work/layer.tar" | blob 'layer.v1.tar gzip')
config=$(blob 'config.v1 json' << END
{"architecture":"$arch","os":"linux","created":"$created",
"config":{"Entrypoint":["mw"],"Volumes":{"/var/lib/mw":{}},"Env":["PATH=/usr/sbin:/usr/bin:/sbin:/bin","MW_DATA=/var/lib/mw"],
"Labels":{"org.opencontainers.image.version":"$version","org.opencontainers.image.licenses":"Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later AND MPL-2.0"}},
"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum < "$work/layer.tar" | cut -d' ' -f1)"]}}
END
)
manifest=$(blob 'manifest.v1 json' <<< "{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":$config,\"layers\":[$layer]}")
major=${version%%.*}
echo '{"imageLayoutVersion":"1.0.0"}' > "$layout/oci-layout"
echo "{\"schemaVersion\":2,\"manifests\":[${manifest%\}},\"annotations\":{\"io.containerd.image.name\":\"docker.io/library/mw:$major\",\"org.opencontainers.image.ref.name\":\"$major\"}}]}" > "$layout/index.json"
echo "[{\"Config\":\"blobs/sha256/$(digest "$config")\",\"RepoTags\":[\"mw:$major\",\"mw:${version//+/-}\"],\"Layers\":[\"blobs/sha256/$(digest "$layer")\"]}]" > "$layout/manifest.json"
archive "$layout" > "$file"
