package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// threeMachines is a script that starts three members in separate network namespaces and prints
// their modes. All processes end with the script.
const threeMachines = `
set -e
mount -t tmpfs none /run
mkdir /run/netns
ip link add name bridge0 type bridge
ip addr add 10.0.0.254/24 dev bridge0
ip link set bridge0 up
for i in 1 2 3; do
	ip netns add m$i
	ip link add v$i type veth peer name eth0 netns m$i
	ip link set v$i master bridge0 up
	ip -n m$i addr add 10.0.0.$i/24 dev eth0
	ip -n m$i link set eth0 up
	ip -n m$i link set lo up
	mkdir -p $DIR/$i
	echo $i > $DIR/$i/myid
	sed "s/^server\.$i=[^:]*/server.$i=$OWN/; s|DATA|$DIR/$i|" $DIR/zoo.cfg > $DIR/$i.cfg
	ZOO_LOG_DIR=$DIR/$i ip netns exec m$i $SERVER $DIR/$i.cfg > $DIR/$i.out 2>&1 &
done
for n in $(seq 150); do
	modes=$(for i in 1 2 3; do
		timeout 2 bash -c "exec 3<>/dev/tcp/10.0.0.$i/2181; echo srvr >&3; sed -n 's/^Mode: //p' <&3" 2>/dev/null || true
	done | sort | xargs)
	[ "$modes" = "follower follower leader" ] && break
	sleep 0.2
done
echo $modes
`

// In Docker and Kubernetes, each member lists itself as 0.0.0.0 instead of by host name in its
// server.N line. The ensemble must form anyway. Unlike Apache ZooKeeper, mw also accepts 127.0.0.1
// in that place.
func TestInteropMembersThatListThemselvesByALocalAddress(t *testing.T) {
	reference.Need(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: members on different machines")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	mw, err := exec.LookPath("mw")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ name, server, own string }{
		{"Apache ZooKeeper", reference.ServerScript + " start-foreground", "0.0.0.0"},
		{"everywhere", mw + " server --config", "0.0.0.0"},
		{"loopback", mw + " server --config", "127.0.0.1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			zoo := "dataDir=DATA\nclientPort=2181\nadmin.enableServer=false\ntickTime=500\ninitLimit=20\nsyncLimit=10\n"
			for i := range 3 {
				zoo += fmt.Sprintf("server.%d=10.0.0.%d:2888:3888\n", i+1, i+1)
			}
			if err := os.WriteFile(dir+"/zoo.cfg", []byte(zoo), 0o600); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", threeMachines)
			cmd.Env = append(os.Environ(), "DIR="+dir, "OWN="+test.own, "SERVER="+test.server, "JVMFLAGS=-Xmx128m "+reference.JVMFlags)
			out, err := cmd.CombinedOutput()
			if got := strings.TrimSpace(string(out)); err != nil || got != "follower follower leader" {
				log, _ := os.ReadFile(dir + "/1.out")
				t.Errorf("the members' modes are %q, %v; member 1 logged:\n%s", got, err, log)
			}
		})
	}
}
