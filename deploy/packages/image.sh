#!/bin/bash
# "image.sh PROGRAM COPYRIGHT ARCH VERSION FILE" builds an image with mw and Debian's busybox-static, without Docker.
# FILE works with "docker load" and is also an OCI layout. ../Dockerfile builds an equivalent image.
#
# "image.sh component" prints the CycloneDX component entry for BusyBox.
set -euo pipefail

# The version is pinned to make the image reproducible. When Debian replaces it, this script fails and prints
# the new version; update the version and the checksums here.
busybox=1:1.35.0-4+deb12u1+b1
declare -A sums=(
	[amd64]=3d3fdbe91d4660c873e14b092c213fe81c1da6362daa236eb25d0171eb108744
	[arm64]=732c9135564fc71337e0e05fb4da4d11e6c28c1834bce3e405e575afef2a52f5
)
if [ "$1" = component ]; then
	echo "{\"type\":\"application\",\"name\":\"busybox-static\",\"version\":\"$busybox\",\"scope\":\"optional\",\"description\":\"only in the images\",\"purl\":\"pkg:deb/debian/busybox-static@${busybox//+/%2B}\"}"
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
	echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian bookworm main' > "$state/sources.list"
	apt-get -qq -o APT::Architecture="$arch" -o APT::Architectures::="$arch" -o APT::Sandbox::User=root -o Acquire::Languages=none \
		-o Dir::Etc::sourcelist="$state/sources.list" -o Dir::Etc::sourceparts=/dev/null \
		-o Dir::State="$state" -o Dir::State::status=/dev/null -o Dir::Cache="$state" "$@"
}

unpack() { # ARCH: extracts busybox-static into $work/ARCH
	local kept=${XDG_CACHE_HOME:-$HOME/.cache}/mw-dist/busybox-$1-${sums[$1]}.deb
	if [ ! -f "$kept" ]; then
		mkdir -p "$(dirname "$kept")"
		debian "$1" update
		(cd "$work" && debian "$1" download "busybox-static=$busybox") || {
			echo "image.sh: Debian has replaced the pinned busybox-static: $(debian "$1" --print-uris download busybox-static)" >&2
			exit 1
		}
		mv "$work"/busybox-static_*.deb "$kept"
	fi
	echo "${sums[$1]}  $kept" | sha256sum --check --quiet
	dpkg-deb -x "$kept" "$work/$1"
}

here=$(dpkg --print-architecture)
unpack "$arch"
[ -d "$work/$here" ] || unpack "$here" # the native busybox is needed to list the applet names

root=$work/root
mkdir -p "$root"/{bin,sbin,etc/mw,root,tmp,usr/bin,usr/sbin,usr/share/doc/mw,var/lib/mw}
chmod 1777 "$root/tmp"
install -m 755 "$program" "$root/usr/bin/mw"
install -m 644 "$copyright" "$root/usr/share/doc/mw/copyright"
cp -r "$work/$arch/usr/share/doc/busybox-static" "$root/usr/share/doc"
install -m 755 "$work/$arch/bin/busybox" "$root/bin/busybox"
"$work/$here/bin/busybox" --list-full | while read -r name; do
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
layer=$(gzip -9n < "$work/layer.tar" | blob 'layer.v1.tar gzip')
config=$(blob 'config.v1 json' << END
{"architecture":"$arch","os":"linux","created":"$created",
"config":{"Entrypoint":["mw"],"Volumes":{"/var/lib/mw":{}},"Env":["PATH=/usr/sbin:/usr/bin:/sbin:/bin","MW_DATA=/var/lib/mw"],
"Labels":{"org.opencontainers.image.version":"$version","org.opencontainers.image.licenses":"Apache-2.0 AND GPL-2.0-only"}},
"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum < "$work/layer.tar" | cut -d' ' -f1)"]}}
END
)
manifest=$(blob 'manifest.v1 json' <<< "{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":$config,\"layers\":[$layer]}")
major=${version%%.*}
echo '{"imageLayoutVersion":"1.0.0"}' > "$layout/oci-layout"
echo "{\"schemaVersion\":2,\"manifests\":[${manifest%\}},\"annotations\":{\"io.containerd.image.name\":\"docker.io/library/mw:$major\",\"org.opencontainers.image.ref.name\":\"$major\"}}]}" > "$layout/index.json"
echo "[{\"Config\":\"blobs/sha256/$(digest "$config")\",\"RepoTags\":[\"mw:$major\",\"mw:${version//+/-}\"],\"Layers\":[\"blobs/sha256/$(digest "$layer")\"]}]" > "$layout/manifest.json"
archive "$layout" > "$file"
