#!/bin/bash
# test.sh tests each way of installing mw in a fresh Debian 12: the .deb, the .rpm, the archive, the image, the wheel,
# the npm packages and "go install". It runs "mw dev" and a task, uninstalls mw, and checks that the data remains. It also
# starts the .deb's units under systemd. It requires root, npm, and the Debian packages mmdebstrap, systemd-container and rpm.
set -euo pipefail
cd "$(dirname "$0")/../.."
source=$PWD
files=$PWD/dist
arch=$(dpkg --print-architecture)
version=$(basename "$files"/mw-*-linux-"$arch".deb "-linux-$arch.deb")
version=${version#mw-}
work=$(mktemp -d /var/tmp/mw-dist-test.XXXX)
trap 'stop; rm -rf "$work"' EXIT

debian=${XDG_CACHE_HOME:-$HOME/.cache}/mw-dist/debian-12-python-$arch.tar
if [ ! -f "$debian" ]; then
	mkdir -p "$(dirname "$debian")"
	mmdebstrap --format=tar --variant=minbase --include=systemd,systemd-sysv,dbus,python3-venv bookworm "$debian.new" http://deb.debian.org/debian
	mv "$debian.new" "$debian"
fi

fresh() { # creates a fresh Debian in $root
	root=$work/root
	rm -rf "$root"
	mkdir "$root"
	tar -C "$root" --exclude='./dev/*' -xf "$debian"
}

inside() { # runs COMMANDS in $root, in a private network namespace
	unshare --net --pid --mount --fork --kill-child sh -c 'ip link set lo up; mount --bind /dev "$0/dev"; mount -t proc proc "$0/proc"
		HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin exec chroot "$0" sh -euc "$1"' "$root" "$1"
}

boot() { # boots systemd in $root
	systemd-nspawn --quiet --register=no --keep-unit --private-network -D "$root" --boot > "$work/console" 2>&1 < /dev/null &
	nspawn=$!
	for _ in {1..300}; do
		init=$(pgrep -P $nspawn) && booted 'systemctl is-system-running' > /dev/null 2>&1 && return
		sleep 0.2
	done
	tail "$work/console"
	exit 1
}
booted() { nsenter -t "$init" --all env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -euc "$1"; }
stop() {
	[ -n "${nspawn:-}" ] || return 0
	kill "$nspawn"
	wait "$nspawn" || true
	nspawn=
}

first_task='cd; mkdir -p data
	mw dev --data data > log 2>&1 &
	for _ in $(seq 100); do said=$(mw submit "echo hello" 2> error) && break; sleep 0.2; done
	kill $!; wait $! || true
	[ "$said" = hello ] || { cat log error; exit 1; }'

must() { # WHAT COMMAND…: prints "ok", or exits if COMMAND fails
	local what=$1
	shift
	"$@" > "$work/out" 2>&1 || { echo "FAILED: $what"; cat "$work/out"; exit 1; }
	echo "ok: $what"
}

echo "== mw $version"
must "checksums" sh -c "cd '$files' && sha256sum --check SHA256SUMS"

echo "== .deb"
fresh
cp "$files/mw-$version-linux-$arch.deb" "$root/root/mw.deb"
boot
must "installs" booted 'apt-get install -y /root/mw.deb'
must "mw version says $version" booted "mw version | grep -F 'mw $version '"
must "systemd accepts the units" booted 'out=$(systemd-analyze verify --man=no mw-server.service mw-master.service mw-worker.service 2>&1) && [ -z "$out" ]'
must "mw dev runs the first task" booted "$first_task"
must "units start" booted 'systemctl enable --now mw-server mw-master mw-worker'
must "a task runs as mw" booted '[ "$(mw submit "id -un")" = mw ]'
must "another account is refused" booted 'useradd -m ann; su - ann -c "mw submit true" 2>&1 | grep "belongs to another account"'
must "a member of the group mw is admitted" booted 'usermod -aG mw ann; sleep 1; [ "$(su - ann -c "mw submit echo hello")" = hello ]'
must "a task can submit" booted 'mw submit "mw submit --detach true"'
must "the master has a blob store" booted 'mw store | grep /var/lib/mw-master/blobs; cd /etc; mw submit --input passwd "test -s passwd"'
must "a running task survives reinstalling the package" booted 'id=$(mw submit --detach "sleep 5; echo went on")
	dpkg -i /root/mw.deb; mw wait $id; mw logs $id | grep "went on"; mw status $id | grep "attempt 1  *done"'
must "the package has reloaded the worker" booted 'test "/proc/$(systemctl show --value -p MainPID mw-worker)/exe" -ef "$(command -v mw)"'
must "a backup is restored" booted 'mw server backup --data /var/lib/mw/server /root/today
	systemctl stop mw-server; mv /var/lib/mw/server /var/lib/mw/before
	mw server restore --data /var/lib/mw/server /root/today; chown -R --reference=/var/lib/mw/ /var/lib/mw/server
	systemctl start mw-server; mw ps --state done | grep "id -un"'
must "uninstalls" booted 'apt-get purge -y mw; ! command -v mw'
must "the data is there" booted 'ls /var/lib/mw/server/* /var/lib/mw-worker/output /root/data/*'
must "and goes on after another install" booted 'apt-get install -y /root/mw.deb; systemctl start mw-server; mw logs 1 || true; mw ps --state done | grep "id -un"'
stop

echo "== .deb with mw cluster"
fresh
cp "$files/mw-$version-linux-$arch.deb" "$root/root/mw.deb"
boot
nsenter -t "$init" --net ip address add 10.77.0.1/32 dev lo
must "creates a cluster" booted 'apt-get install -y /root/mw.deb; mw cluster init --systemd --address 10.77.0.1'
must "has the API and a store" booted 'mw ui --print | grep ^https://10.77.0.1:7181; cd /etc; mw submit --input passwd "test -s passwd"'
must "an upgrade restarts the agent" booted 'old=$(systemctl show -p MainPID mw-agent); dpkg -i /root/mw.deb > /root/out
	! grep hides /root/out && [ "$(systemctl show -p MainPID mw-agent)" != "$old" ] && mw submit true'
stop
boot
nsenter -t "$init" --net ip address add 10.77.0.1/32 dev lo
must "survives a reboot" booted 'mw --connect-timeout 1m submit true'
must "uninstalls" booted 'apt-get purge -y mw; ! systemctl is-active mw-agent mw-server mw-master mw-worker'
stop

echo "== .rpm"
fresh
must "installs" rpm --root "$root" --nodeps -i "$files/mw-$version-linux-$arch.rpm"
must "mw dev runs the first task" inside "$first_task"
must "uninstalls" rpm --root "$root" -e mw
must "the data is there" inside '! command -v mw; ls /root/data/*'

echo "== archive"
fresh
must "unpacks" tar -C "$root/usr/local" --strip-components=1 -xzf "$files/mw-$version-linux-$arch.tar.gz"
must "mw dev runs the first task" inside "$first_task"
must "uninstalls" sh -c "tar -tzf '$files/mw-$version-linux-$arch.tar.gz' | grep -v '/\$' | cut -d/ -f2- | (cd '$root/usr/local' && xargs rm)"
must "the data is there" inside '! command -v mw; ls /root/data/*'

echo "== image"
rm -rf "$root" "$work/image"
mkdir -p "$root" "$work/image"
tar -C "$work/image" -xf "$files/mw-$version-image-$arch.tar"
layer=$(sed 's/.*"Layers":\["\([^"]*\)".*/\1/' "$work/image/manifest.json")
must "unpacks" tar -C "$root" -xzf "$work/image/$layer"
mkdir -p "$root"/{dev,proc} # a container engine would create these
must "mw dev runs the first task" inside "$first_task"

echo "== wheel"
fresh
cp "$files"/mwqueue-*linux*_"$(uname -m)".whl "$root/root/"
cat > "$root/root/sums.py" <<'END'
import mwqueue as mw

@mw.task
def add(a: int, b: int) -> int:
    return a + b
END
activate='cd; PATH=$HOME/venv/bin:$PATH'
must "installs" inside "$activate; python3 -m venv venv; venv/bin/pip install --no-index *.whl"
must "mw dev runs the first task" inside "$activate; $first_task"
must "a Python worker runs a function" inside "$activate"'
	mw dev > log 2>&1 &
	for _ in $(seq 100); do mw submit true && break; sleep 0.2; done
	python -m mwqueue worker sums &
	[ "$(timeout 60 python -c "import sums; print(sums.add.submit(1, 2).result())")" = 3 ]'
must "uninstalls" inside "$activate; pip uninstall -y mwqueue; test ! -e venv/bin/mw; ls /root/data/*"

echo "== npm packages" # Debian 12's Node.js is too old, so this part runs on the host.
tar -C "$work" --strip-components=1 -xzf "$files/mw-$version-linux-$arch.tar.gz"
must "the example runs tasks" env MW_BINARY="$work/bin/mw" typescript/test_install.sh "$files"/mwqueue-*.tgz
typescript/test_registry.sh "$files"

echo "== go install"
fresh
git clone -q --bare "$source" "$work/mw.git"
must "go install from a git address" env GOBIN="$root/usr/local/bin" GOFLAGS=-modcacherw GOPRIVATE=github.com/mwqueue CGO_ENABLED=0 \
	GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$work/mw.git.insteadOf" GIT_CONFIG_VALUE_0=https://github.com/mwqueue/mw \
	go install "github.com/mwqueue/mw/cmd/mw@$(git rev-parse HEAD)"
must "mw version matches the packages" inside "mw version | grep -F 'mw ${version%.dirty} '"
must "mw dev runs the first task" inside "$first_task"
must "uninstalls" inside 'rm /usr/local/bin/mw; ls /root/data/*'
