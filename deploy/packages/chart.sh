#!/bin/bash
# "chart.sh VERSION FILE" packages the Helm chart. Unlike "helm package", it needs no Helm, and is reproducible.
set -euo pipefail
version=$1 file=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp -RL "$(dirname "$0")/../helm" "$work/mw" # -L copies the alerts in place of their link
sed -i -E "s/^(version|appVersion): .*/\1: $version/" "$work/mw/Chart.yaml"
(cd "$work" && find mw -type f | LC_ALL=C sort |
	tar --owner=0 --group=0 --numeric-owner --mode=644 --mtime="@$SOURCE_DATE_EPOCH" --format=ustar -c -T -) | gzip -9n > "$file"
