#!/bin/sh
# Pre-removal script. On removal, $1 is "remove" for dpkg and 0 for rpm. Other values mean an upgrade.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
[ -d /run/systemd/system ] || exit 0
# The worker finishes its running tasks, within the unit's stop timeout.
systemctl disable --now mw-worker.service mw-master.service mw-server.service
[ ! -f /etc/systemd/system/mw-agent.service ] || systemctl disable --now mw-agent.service # from "mw cluster"
