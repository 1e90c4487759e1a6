# Starts a cluster with access files and a blob store, whose back end is $BACKEND (dir or s3).
# TestInteropBlobStore runs this file, followed by one scenario, in private namespaces.
#
# Each machine has its own network and mount namespace. Its only writable directories are /mnt and
# /tmp, which no other machine can see. This shell sees a machine's /mnt as ./MACHINE.
set -Eeu -o pipefail
trap 'echo "failed at ${BASH_SOURCE##*/}:$LINENO: $BASH_COMMAND" >&2' ERR
trap 'status=$?; [ $status = 0 ] || tail -n 15 *.log' EXIT

mount -t tmpfs -o mode=755 none /run
mkdir /run/netns /run/bin /run/pid
for program in "$(command -v mw)" "$WEED"; do
	touch "/run/bin/${program##*/}"
	mount --bind "$program" "/run/bin/${program##*/}"
done
export PATH=/run/bin:$PATH HOME=/mnt TMPDIR=/tmp MW_CONNECT_TIMEOUT=1m MW_SESSION_TIMEOUT=20s
export AWS_EC2_METADATA_DISABLED=true MW_WORKER_PASS_ENV=AWS_EC2_METADATA_DISABLED
unset XDG_CONFIG_HOME XDG_STATE_HOME XDG_DATA_HOME

await() { until eval "$1"; do sleep 0.05; done; }
fail() { echo "$*"; false; }

ip link add name bridge0 type bridge
ip link set bridge0 up
n=0
for name in zk s3 m w1 w2 me; do
	ip netns add $name
	ip link add name to-$name type veth peer name eth0 netns $name
	ip link set to-$name master bridge0 up
	ip -n $name addr add 10.0.0.$((++n))/24 dev eth0
	ip -n $name link set eth0 up
	ip -n $name link set lo up
	mkdir -p $name/.config/mw
	ip netns exec $name unshare --mount bash -ec "
		mount --bind $name /mnt
		mount -t tmpfs none '$PWD'
		mount -t tmpfs none /tmp
		echo \$\$ > /run/pid/$name
		exec sleep infinity" &
	await "[ -s /run/pid/$name ]"
done

# on MACHINE COMMAND runs a shell command on a machine.
on() { nsenter -t "$(< /run/pid/$1)" --mount --net bash -eu -o pipefail -c "cd; $2"; }

# spawn MACHINE COMMAND starts a program in the background. Its PID is ${pid[MACHINE]}.
declare -A pid
spawn() {
	nsenter -t "$(< /run/pid/$1)" --mount --net bash -c "cd; exec $2" >> $1.log 2>&1 &
	pid[$1]=$!
}

# crash MACHINE kills the program that spawn started.
crash() { kill -9 ${pid[$1]}; wait ${pid[$1]} 2> /dev/null || true; }

# The master and w1 access S3 directly. The other machines have no keys, and go through the master.
keys='env AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=password'
start() {
	case $1 in
	zk) spawn zk 'mw server' ;;
	s3)
		rm -rf s3/m9333 # with the state of its last election, SeaweedFS needs 15 seconds to restart
		spawn s3 "$keys weed server -dir . -ip 127.0.0.1 -master.telemetry=false -master.peers none \
			-master.volumeSizeLimitMB 1024 -volume.max 30 -volume.minFreeSpace 100MiB \
			-s3 -s3.ip.bind 10.0.0.2 -s3.port 9000 -s3.port.iceberg 0"
		;;
	m) spawn m "$keys mw master --api-listen 10.0.0.3:7181" ;;
	w1) spawn w1 "$keys mw worker --name w1 --label is=w1 --slots 4" ;;
	w2) spawn w2 'mw worker --name w2 --label is=w2 --slots 4' ;;
	esac
}

# sent MACHINE and received MACHINE print the bytes that have passed the machine's network interface.
received() { awk '$1 == "eth0:" { print $2 }' /proc/$(< /run/pid/$1)/net/dev; }
sent() { awk '$1 == "eth0:" { print $10 }' /proc/$(< /run/pid/$1)/net/dev; }

on me 'mw access new 10.0.0.1; mw access issue --role server; mw access issue --role master m
	mw access issue --role worker w1 w2; mw access issue --role client me' &> me.log
mv me/10.0.0.1.access me/zk.access
for name in zk m w1 w2 me; do mv me/$name.access $name/.config/mw/access; done

location=/mnt/blobs
if [ $BACKEND = s3 ]; then
	location='--endpoint http://10.0.0.2:9000 s3://bucket/mw'
	start s3 # SeaweedFS creates the bucket at the first upload
	await 'on m ": 2> /dev/null > /dev/tcp/10.0.0.2/9000" 2> /dev/null'
fi
for name in zk m w1 w2; do start $name; done
await 'grep -q "worker joined" w1.log && grep -q "worker joined" w2.log'
on m "mw store set $location" >> me.log
