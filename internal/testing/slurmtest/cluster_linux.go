package slurmtest

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/slurmcluster"
	"github.com/mwqueue/mw/zkserver/reference"
)

// commandTimeout limits each command.
const commandTimeout = 3 * time.Minute

// A Cluster is a running Slurm cluster with the partition "batch".
type Cluster struct {
	// Dir is a temporary directory. It is the working directory of the cluster's commands.
	Dir string

	t     testing.TB
	slurm *slurmcluster.Cluster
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
	return start(t, nodes, settings, true)
}

func start(t testing.TB, nodes int, settings []string, accounting bool) *Cluster {
	t.Helper()
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: Debian's Slurm")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	reference.Install(t, "/usr/sbin/slurmctld", "slurmctld", "slurmd", "slurm-client")
	if accounting {
		reference.Install(t, "/usr/sbin/slurmdbd", "slurmdbd", "mariadb-server-core", "mariadb-client-core")
	}
	c := &Cluster{Dir: t.TempDir(), t: t}
	var err error
	if c.slurm, err = slurmcluster.Start(slurmcluster.Config{State: t.TempDir(), Nodes: nodes, Settings: settings, Accounting: accounting}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.slurm.Close)
	return c
}

// Command returns a command that runs inside the cluster's namespaces, with the test's environment.
// Any program that it starts, such as an mw server, can use fixed ports.
func (c *Cluster) Command(name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), commandTimeout)
	c.t.Cleanup(cancel)
	return c.slurm.Command(ctx, c.Dir, name, args...)
}
