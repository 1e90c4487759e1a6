#!/bin/sh
# Post-removal script. $1 is as in removing.sh, or "purge" for dpkg.
set -e
case "$1" in remove | purge | 0) ;; *) exit 0 ;; esac
[ ! -d /run/systemd/system ] || systemctl daemon-reload
for dir in /var/lib/mw /var/lib/private/mw /var/lib/private/mw-master /var/lib/mw-cluster /var/lib/mw-worker /var/lib/mw-home /etc/mw; do
	[ ! -d "$dir" ] || [ -L "$dir" ] || [ -z "$(ls -A "$dir")" ] || left="$left $dir"
done
[ -z "$left" ] || echo "mw has left its data in$left"
