package main

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

// smallDiskCluster starts a server, a master and the worker "small", whose data directory $DISK is
// a tmpfs of 16 MiB and 400 inodes.
const smallDiskCluster = `
set -eu -o pipefail
trap 'status=$?; [ $status = 0 ] || { mw ps; tail -n 20 *.log; }' EXIT
ip link set lo up
export MW_SERVERS=127.0.0.1:2181 MW_ACCESS=none MW_CONNECT_TIMEOUT=1m DISK=$PWD/disk
mkdir $DISK
mount -t tmpfs -o size=16m,nr_inodes=400 tmpfs $DISK
await() { until eval "$1"; do sleep 0.05; done; }
mw server --listen $MW_SERVERS --data server 2> server.log &
MW_HOST_STORE=none mw master 2> master.log &
mw worker --name small --label disk=small --slots 4 --data $DISK/data 2> small.log &
await "grep -q 'worker joined' small.log"
`

// brokenDisk breaks the disk under a running command, and then submits tasks and an array.
const brokenDisk = `
work='echo data > file && echo 42 > $MW_RESULT && seq 5000'
mw submit 'true' # leaves scratch directories for reuse
running=$(mw submit --detach "touch $PWD/started; until [ -e $PWD/go ]; do sleep 0.05; done; $work")
await "[ -e started ]"
mw worker --name healthy --slots 2 --data healthy 2> healthy.log &
await "grep -q 'worker joined' healthy.log"
eval "$BREAK"
touch go
ids=$(for i in $(seq 20); do mw submit --detach "$work"; done)
seq 20 | mw each "$work # {}" > each.out
[ $(wc -l < each.out) = 100000 ]
mw wait $running $ids
for id in $running $ids; do mw files $id | grep file > /dev/null; done
grep "$REASON" small.log
eval "$REPAIR"
mw submit --on disk=small "$work" > /dev/null
`

// Each script runs in private network, mount and PID namespaces.
func TestInteropWorkerDisk(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: workers on full and read-only disks")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	for _, tt := range []struct{ name, script, breakDisk, reason, repair string }{
		{"full", brokenDisk, "! cat /dev/zero > $DISK/filler", "is full", "rm $DISK/filler"},
		{"read-only", brokenDisk, "mount --bind -o ro $DISK $DISK", "read-only file system", "umount -l $DISK"},
		{"no inodes", brokenDisk, "! touch $DISK/filler{1..400} 2> /dev/null", "out of inodes", "rm $DISK/filler*"},
		{name: "old output makes room", script: `
			for i in $(seq 12); do id=$(mw submit --detach 'head -c 3000000 /dev/zero > file'); mw wait $id; mw files $id | grep file; done
			for i in $(seq 12); do mw submit 'touch $(seq 70)'; done
			grep 'deleted the oldest task output' small.log`},
		{name: "nothing is evicted for what cannot fit", script: `
			id=$(mw submit --detach 'echo data > file'); mw wait $id
			{ mw submit 'truncate -s 2G db.img' 2>&1 || true; } | grep 'failed: files not kept'
			if mw submit 'cat /dev/zero > file'; then exit 1; fi
			mw submit true
			mw files $id | grep file`},
		{name: "few descriptors", script: `
			(ulimit -n 256; exec mw worker --name tight --label files=few --slots 128 --data tight 2> tight.log) &
			seq 200 | mw each --on files=few 'seq 5000; seq 5000 >&2; sleep 0.2 # {}' > each.out 2> each.err
			[ $(wc -l < each.out) = 1000000 ]
			grep 'using fewer slots' tight.log
			if grep 'too many open files' tight.log; then exit 1; fi`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", smallDiskCluster+tt.script)
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), "BREAK="+tt.breakDisk, "REASON="+tt.reason, "REPAIR="+tt.repair)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
