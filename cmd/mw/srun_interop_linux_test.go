package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/internal/testing/slurmtest"
	"github.com/mwqueue/mw/zkserver/reference"
)

// The same batch script runs on Debian's Slurm and on mw, each with the nodes node1 and node2.
func TestInteropSrunMatchesSlurm(t *testing.T) {
	cluster := slurmtest.Start(t, 2)
	scripts, err := filepath.Abs("testdata/srun")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := cluster.Command("bash", scripts+"/compare.sh").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	read := func(system string) string {
		out, err := os.ReadFile(filepath.Join(cluster.Dir, system, "out"))
		if err != nil || len(out) < 1000 {
			t.Fatalf("%s has printed only %q: %v", system, out, err)
		}
		return string(out)
	}
	if diff := cmp.Diff(read("slurm"), read("mw")); diff != "" {
		t.Errorf("-slurm +mw:\n%s", diff)
	}
}

func TestInteropMPI(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: MPI across network namespaces")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	for _, library := range []string{"mpich", "openmpi"} {
		t.Run(library, func(t *testing.T) { runMPIScript(t, library) })
	}
}

// runMPIScript runs mpi.sh in private namespaces, so that all its processes end with it.
func runMPIScript(t *testing.T, library string) {
	reference.Install(t, "/usr/share/doc/lib"+library+"-dev", "lib"+library+"-dev", "gcc", "libc6-dev")
	scripts, err := filepath.Abs("testdata/srun")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", scripts+"/mpi.sh", library)
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
}
