package slurmcluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Config describes a cluster.
type Config struct {
	State      string   // an existing directory for the configuration, state and logs
	Nodes      int      // the nodes are called node1, node2 and so on; each has 4 CPUs and 4 GiB of memory
	Settings   []string // additional lines for slurm.conf
	Accounting bool     // also run slurmdbd and MariaDB, which sacct needs
}

// A Cluster is a running Slurm cluster with the partition "batch".
type Cluster struct {
	conf   string    // the path of slurm.conf
	holder *exec.Cmd // the process that owns the namespaces
	stdin  io.Closer // of holder
}

// Start starts a cluster and waits until all nodes are idle.
func Start(cfg Config) (*Cluster, error) {
	script := networkScript + startScript
	if cfg.Accounting {
		script = networkScript + accountingScript + startScript
		cfg.Settings = append(cfg.Settings, "AccountingStorageType=accounting_storage/slurmdbd", "AccountingStorageHost=127.0.0.1")
	}
	c := &Cluster{conf: filepath.Join(cfg.State, "slurm.conf")}
	if err := os.WriteFile(c.conf, []byte(config(cfg.State, cfg.Nodes, cfg.Settings)), 0o644); err != nil {
		return nil, err
	}

	cmd := exec.Command("unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", script, "bash", strconv.Itoa(cfg.Nodes))
	cmd.Dir, cmd.Env = cfg.State, []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "SLURM_CONF=" + c.conf}
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c.holder, c.stdin = cmd, stdin
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if lines.Text() == "ready" {
			return c, nil
		}
		fmt.Fprintln(&output, lines.Text())
	}
	c.Close()
	return nil, fmt.Errorf("start Slurm:\n%s", &output)
}

// PID returns the ID of the process from which all of Slurm's daemons and jobs descend.
func (c *Cluster) PID() int { return c.holder.Process.Pid }

// Command returns a command that runs in dir, inside the cluster's namespaces, with this process's
// environment.
func (c *Cluster) Command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	ns := fmt.Sprintf("/proc/%d/ns/", c.PID())
	enter := []string{"--net=" + ns + "net", "--mount=" + ns + "mnt", "--uts=" + ns + "uts", "--pid=" + ns + "pid_for_children", "env", "--chdir=" + dir, "PWD=" + dir, name}
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, args...)...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "SLURM_CONF="+c.conf), time.Second
	return cmd
}

// Close kills all processes in the cluster.
func (c *Cluster) Close() {
	_ = c.stdin.Close()
	_ = c.holder.Wait()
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
