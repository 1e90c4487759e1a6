package main

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// elevenMachines is a script that simulates the ten machines of the deployment guide and an
// administrator's machine. Each machine has its own network namespace, /etc, /root and /var/lib,
// and is reachable with ssh and scp. When stdin closes, the script runs $SETUP and then $USE on the
// administrator's machine. All processes end with the script.
const elevenMachines = `
set -e
mount -t tmpfs -o mode=755 none /run
mkdir /run/netns /run/bin /run/pid
ln -s "$MW" /run/bin/mw
cat > /run/bin/ssh <<'EOF'
#!/bin/bash
host=${1#*@}; shift
nsenter -t $(cat /run/pid/$host) --mount --net --uts env -i HOME=/root PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -c "cd; $*"
EOF
cat > /run/bin/scp <<'EOF'
#!/bin/bash
ssh ${2%%:*} "umask 077; cat > ${2#*:}" < $1
EOF
chmod +x /run/bin/*

ip link add name bridge0 type bridge
ip link set bridge0 up
names="me zk1 zk2 zk3 m1 m2 w1 w2 w3 w4 w5"
echo 127.0.0.1 localhost > /run/hosts
n=0
for name in $names; do echo 10.0.0.$((++n)) $name >> /run/hosts; done
n=0
for name in $names; do
	ip netns add $name
	ip link add v$name type veth peer name eth0 netns $name
	ip link set v$name master bridge0 up
	ip -n $name addr add 10.0.0.$((++n))/24 dev eth0
	ip -n $name link set eth0 up
	ip -n $name link set lo up
	own=/run/machines/$name
	mkdir -p $own/etc/default $own/root $own/lib
	cp -r /etc/{passwd,group,shadow,gshadow,login.defs,pam.d,security} $own/etc
	cp /run/hosts $own/etc
	ip netns exec $name unshare --mount --uts bash -c "
		hostname $name
		mount --bind $own/etc /etc
		mount --bind $own/root /root
		mount --bind $own/lib /var/lib
		echo \$\$ > /run/pid/.$name; mv /run/pid/.$name /run/pid/$name
		exec sleep infinity" &
done
for name in $names; do until [ -e /run/pid/$name ]; do sleep .02; done; done
echo ready
read -r || true
PATH=/run/bin:$PATH
ssh me "$SETUP" >&2
ssh me "$USE"
`

// useCluster is a script that sends a recognizable marker word through every channel between the
// machines. As a control, it sends one more word unencrypted, over UDP.
const useCluster = `
set -e
echo open-word > /dev/udp/10.0.0.2/9
export MW_CONNECT_TIMEOUT=20s
id=$(echo stdin-word | mw submit --detach --stdin --env W=variable-word -- bash -c 'echo argument-word $W; cat; echo result-word > $MW_RESULT; echo file-word > kept')
mw wait $id > wait.log
mw logs $id
mw results $id
mw files $id -C files
cat files/kept
mw lock lock-word -- mw zk ls /locks
mw zk getAcl /tasks | grep world || mw workers -o id | wc -l
mw server status | grep -c -e leader -e follower
`

// useClusterOutput is the expected output of useCluster.
const useClusterOutput = `argument-word variable-word
stdin-word
result-word
file-word
[lock-word]
5
3
`

// This test follows the deployment guide to set up three servers, two masters and five workers on
// separate machines. It captures all packets to check that they are encrypted.
func TestInteropTenMachinesWithOneAccessFileEach(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: processes on different machines")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	mw, err := exec.LookPath("mw")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "operations", "deployment.md"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"timeout", "50", "bash", "-c", elevenMachines) // the timeout applies even if this test is killed
	cmd.Env = append(os.Environ(), "MW="+mw, "SETUP="+sections(string(page))["Set up a cluster"], "USE="+useCluster)
	var log bytes.Buffer
	cmd.Stderr = &log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	out := bufio.NewReader(stdout)
	if line, err := out.ReadString('\n'); line != "ready\n" {
		t.Fatalf("make machines: %q, %v\n%s", line, err, log.Bytes()) // Cancelling the context kills the simulated machines.
	}
	packets := capturePackets(t, cmd.Process.Pid)
	stdin.Close()
	got, readErr := io.ReadAll(out)
	frames := packets.stop(t)
	if err := cmp.Or(readErr, cmd.Wait()); err != nil || string(got) != useClusterOutput {
		t.Fatalf("printed\n%s%v, want\n%s\n%s", got, err, useClusterOutput, log.Bytes())
	}
	checkEncrypted(t, frames)
}

// checkEncrypted checks that every connection starts with a TLS handshake. Of the marker words that
// useCluster sent, only the unencrypted control word may be visible in the packets.
func checkEncrypted(t *testing.T, frames [][]byte) {
	t.Helper()
	sent := streams(t, frames)
	ports := make(map[uint16]int)
	for d, data := range sent {
		if !bytes.HasPrefix(data, []byte{22, 3}) { // a TLS handshake record
			t.Errorf("%s to %s begins with %q", d.from, d.to, data[:min(len(data), 40)])
		}
		ports[d.to.Port()]++
	}
	if ports[2181] < 10 || ports[2888] < 3 {
		t.Errorf("connections to servers: %d of clients, %d of members", ports[2181], ports[2888])
	}
	word := regexp.MustCompile("[a-z]+-word")
	seen := make(map[string]bool)
	for _, data := range slices.Concat(frames, slices.Collect(maps.Values(sent))) {
		for _, found := range word.FindAll(data, -1) {
			seen[string(found)] = true
		}
	}
	if got := slices.Collect(maps.Keys(seen)); !slices.Equal(got, []string{"open-word"}) {
		t.Errorf("the packets contain the words %q, want only the unencrypted control word", got)
	}
	t.Logf("%d packets, %d connections", len(frames), len(sent)/2)
}
