#!/bin/sh
# Post-install script. dpkg passes "configure" and the previous version (empty on a first install).
# rpm passes the number of installed versions.
set -e
upgrade=
case "$1 $2" in
"configure "?* | [2-9]*) upgrade=yes ;;
"configure " | "1 ") ;;
*) exit 0 ;; # dpkg is rolling back a failed operation
esac

if command -v systemd-sysusers > /dev/null; then
	systemd-sysusers mw.conf
elif ! id mw > /dev/null 2>&1; then
	useradd --system --user-group --no-create-home --home-dir /var/lib/mw-home --shell /bin/sh mw
fi
install -d -o mw -g mw -m 700 /var/lib/mw-home

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
for unit in server master worker; do
	old=/etc/systemd/system/mw-$unit.service
	[ ! -f "$old" ] || echo "$old hides the unit of this package: remove it, then systemctl daemon-reload"
done
if [ -n "$upgrade" ]; then
	# Restarting is safe: other processes wait for the server, and a stopping master hands over to a standby.
	systemctl try-restart mw-server.service mw-master.service || true # fails if a unit is masked
	if systemctl is-active --quiet mw-worker.service; then
		echo "mw-worker is still running the previous version. To restart it once its tasks have finished (at most 10 minutes):"
		echo "  systemctl restart mw-worker"
	fi
fi
