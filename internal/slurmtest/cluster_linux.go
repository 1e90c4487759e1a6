package slurmtest

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

// commandTimeout limits the start of the cluster, and each command.
const commandTimeout = 3 * time.Minute

// A Cluster is a running Slurm cluster with the partition "batch".
type Cluster struct {
	// Dir is a temporary directory. It is the working directory of the cluster's commands.
	Dir string

	t      testing.TB
	conf   string // the path of slurm.conf
	holder int    // the PID of the process that owns the namespaces
}

// Start starts a cluster whose nodes are called node1, node2 and so on. Each node has 4 CPUs and
// 4 GiB of memory. The settings are additional lines for slurm.conf.
//
// Start installs Slurm if necessary. It skips the test without MW_INTEROP or without root. The
// cluster and all processes in it are killed when the test ends.
func Start(t testing.TB, nodes int, settings ...string) *Cluster {
	t.Helper()
	return start(t, nodes, settings, false)
}

// StartWithAccounting is like [Start], but also runs slurmdbd and MariaDB, which sacct needs.
func StartWithAccounting(t testing.TB, nodes int, settings ...string) *Cluster {
	t.Helper()
	return start(t, nodes, append(settings, "AccountingStorageType=accounting_storage/slurmdbd", "AccountingStorageHost=127.0.0.1"), true)
}

func start(t testing.TB, nodes int, settings []string, accounting bool) *Cluster {
	t.Helper()
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: Debian's Slurm")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	reference.Install(t, "/usr/sbin/slurmctld", "slurmctld", "slurmd", "slurm-client")
	script := networkScript + startScript
	if accounting {
		reference.Install(t, "/usr/sbin/slurmdbd", "slurmdbd", "mariadb-server-core", "mariadb-client-core")
		script = networkScript + accountingScript + startScript
	}
	state := t.TempDir()
	c := &Cluster{Dir: t.TempDir(), t: t, conf: filepath.Join(state, "slurm.conf")}
	if err := os.WriteFile(c.conf, []byte(config(state, nodes, settings)), 0o644); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", script, "bash", strconv.Itoa(nodes))
	cmd.Dir, cmd.Env = state, []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "SLURM_CONF=" + c.conf}
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	c.holder = cmd.Process.Pid
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if lines.Text() == "ready" {
			return c
		}
		fmt.Fprintln(&output, lines.Text())
	}
	t.Fatalf("Slurm did not start:\n%s", &output)
	return nil
}

// These scripts are concatenated, and form the first process of the namespaces. It exits when its stdin ends.
const networkScript = `
set -eu
ip link set lo up
ip address add 192.0.2.1/32 dev lo # Slurm resolves names with AI_ADDRCONFIG, which ignores 127.0.0.1
hostname localhost
mount -t tmpfs tmpfs /run
`

const accountingScript = `
await() { until eval "$1"; do [ $SECONDS -lt 120 ] || { tail -n 20 *.log; exit 1; }; sleep 0.1; done; }
mkdir /run/db
mariadbd --no-defaults --datadir=/run/db --user=root --skip-grant-tables --bind-address=127.0.0.1 --socket=/run/db.sock &> mariadb.log &
await '[ -S /run/db.sock ]'
printf '%s\n' AuthType=auth/none DbdHost=localhost SlurmUser=root PidFile=/run/slurmdbd.pid \
	StorageType=accounting_storage/mysql StorageHost=127.0.0.1 StorageUser=root > slurmdbd.conf
chmod 600 slurmdbd.conf
slurmdbd -D 2> slurmdbd.log &
await '(: < /dev/tcp/127.0.0.1/6819) 2> /dev/null'
disown -a
`

const startScript = `
slurmctld -D 2> slurmctld.log &
for n in $(seq $1); do slurmd -D -N node$n 2> node$n.log & done
until [ "$(sinfo --noheader --format '%t %D' 2> sinfo.log)" = "idle $1" ]; do
	if [ $SECONDS -gt 120 ] || [ $(jobs -r | wc -l) -le $1 ]; then tail -n 20 *.log; exit 1; fi
	sleep 0.1
done
echo ready
read -r _
`

func config(dir string, nodes int, settings []string) string {
	lines := []string{
		"ClusterName=test", "SlurmctldHost=localhost(127.0.0.1)", "SlurmUser=root",
		"AuthType=auth/none", "CredType=cred/none", "MailProg=/bin/true",
		"StateSaveLocation=" + dir + "/state", "SlurmdSpoolDir=" + dir + "/%n", "SlurmdPidFile=/run/%n.pid",
		"ProctrackType=proctrack/linuxproc", "TaskPlugin=task/none",
		"SelectType=select/cons_tres", "SelectTypeParameters=CR_CPU_Memory", "DefMemPerCPU=256",
		"SchedulerParameters=batch_sched_delay=0,sched_interval=1", "SlurmdParameters=config_overrides", "ReturnToService=2",
	}
	for n := 1; n <= nodes; n++ {
		lines = append(lines, fmt.Sprintf("NodeName=node%d NodeHostname=localhost NodeAddr=127.0.0.1 Port=%d CPUs=4 RealMemory=4096", n, 7000+n))
	}
	lines = append(lines, "PartitionName=batch Nodes=ALL Default=YES")
	return strings.Join(append(lines, settings...), "\n") + "\n"
}

// Command returns a command that runs inside the cluster's namespaces, with the test's environment.
// Any program that it starts, such as an mw server, can use fixed ports.
func (c *Cluster) Command(name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), commandTimeout)
	c.t.Cleanup(cancel)
	ns := fmt.Sprintf("/proc/%d/ns/", c.holder)
	enter := []string{"--net=" + ns + "net", "--mount=" + ns + "mnt", "--uts=" + ns + "uts", "--pid=" + ns + "pid_for_children", "env", "--chdir=" + c.Dir, "PWD=" + c.Dir, name}
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, args...)...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "SLURM_CONF="+c.conf), time.Second
	return cmd
}
