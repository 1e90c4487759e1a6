package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/mwqueue/mw/internal/testing/slurmtest"
	"github.com/rogpeppe/go-internal/diff"
)

// startMW replaces Slurm's commands with mw's, for a cluster that resembles the real one. It skips the
// task ID 0, so that the jobs get the same IDs as in Slurm.
const startMW = `
export MW_SERVERS=127.0.0.1:2181 MW_ACCESS=none MW_USER=root MW_CONNECT_TIMEOUT=1m MW_DATA=$PWD/data
mw server --listen $MW_SERVERS &> server.log &
{ mw zk create /tasks; mw zk create /tasks/skip; mw zk delete /tasks/skip; } > /dev/null
mw master &> master.log &
mw worker --name node1 --slots 4 --offer mem=4G --queue batch --queue default &> worker.log &
mw slurm install bin &> /dev/null
PATH=$PWD/bin:$PATH
until mw workers | grep -q node1; do sleep 0.1; done
`

// slurmDifferences rewrites what is expected to differ between the two transcripts.
var slurmDifferences = []struct{ pattern, replacement string }{
	{`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d|\w{3} \w{3} \d\d \d\d:\d\d:\d\d \d{4}`, "TIMESTAMP"},
	{`/(real|mw)\b`, "/DIR"},
	{`localhost`, "node1"},
	{`defaulx`, "default"}, // Slurm reserves the name "default".

	// Snakemake treats a state with a suffix as "running".
	{`CANCELLED by 0`, "CANCELLED"},
	{`CANCELLED\+`, " CANCELLED"},
}

// TestInteropSlurmDifferential runs the command lines of workflow tools against Debian's Slurm and against
// mw, and compares their output, their exit codes and the variables of their jobs.
func TestInteropSlurmDifferential(t *testing.T) {
	t.Parallel()
	cluster := slurmtest.StartWithAccounting(t, 1, "PartitionName=defaulx Nodes=ALL Default=YES")
	scenario, err := filepath.Abs(filepath.Join("testdata", "slurm-tools", "differential.sh"))
	if err != nil {
		t.Fatal(err)
	}
	transcript := func(dir, setup string) []byte {
		var stderr strings.Builder
		cmd := cluster.Command("bash", "-c", `mkdir $0; cd $0;`+setup+`bash "$1"`, dir, scenario)
		cmd.Env, cmd.Stderr = append(cmd.Env, "LC_ALL=C", "HOME="+os.TempDir()), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Errorf("%s: %v\n%s%s", dir, err, out, &stderr)
		}
		for _, d := range slurmDifferences {
			out = regexp.MustCompile("(?m)"+d.pattern).ReplaceAll(out, []byte(d.replacement))
		}
		return out
	}
	var slurm, mw []byte
	var both sync.WaitGroup
	both.Go(func() { slurm = transcript("real", "") })
	both.Go(func() { mw = transcript("mw", startMW) })
	both.Wait()
	if changes := diff.Diff("Slurm", slurm, "mw", mw); changes != nil {
		t.Errorf("the transcripts differ:\n%s", changes)
	}
	t.Logf("compared %d lines of %d commands", bytes.Count(slurm, []byte("\n")), bytes.Count(slurm, []byte("\nexit ")))
}
