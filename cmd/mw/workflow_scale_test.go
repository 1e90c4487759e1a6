package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// BenchmarkWorkflowScale runs workflows of 1,000 and 10,000 commands through "mw submit --file", each on a
// new "mw dev". It reports the elapsed time, and the CPU time and peak memory of both processes. For each
// shape, it also reports how many times more the larger workflow costs.
func BenchmarkWorkflowScale(b *testing.B) {
	for _, shape := range []string{"chain", "fan-in"} {
		var small workflowCost
		for _, steps := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", shape, steps), func(b *testing.B) {
				var c workflowCost
				for b.Loop() {
					c = runWorkflowOnce(b, workflowOfShape(shape, steps))
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(c.elapsed.Seconds(), "s")
				b.ReportMetric(c.cpu.Seconds(), "cpu-s")
				b.ReportMetric(c.clientMB, "client-MB")
				b.ReportMetric(c.clusterMB, "cluster-MB")
				if small.elapsed == 0 {
					small = c
					return
				}
				b.ReportMetric(c.elapsed.Seconds()/small.elapsed.Seconds(), "x-time")
				b.ReportMetric(c.cpu.Seconds()/small.cpu.Seconds(), "x-cpu")
				b.ReportMetric((c.clientMB+c.clusterMB)/(small.clientMB+small.clusterMB), "x-memory")
			})
		}
	}
}

type workflowCost struct {
	elapsed, cpu        time.Duration
	clientMB, clusterMB float64
}

// workflowOfShape returns a workflow file. In a chain, each step depends on the previous step. In a fan-in,
// the last step depends on all others.
func workflowOfShape(shape string, steps int) string {
	var file strings.Builder
	var names []string
	file.WriteString("tasks:\n")
	for i := range steps {
		var after []string
		if shape == "chain" {
			after = names[max(0, i-1):]
		} else if i == steps-1 {
			after = names
		}
		names = append(names, fmt.Sprint("s", i))
		if fmt.Fprintf(&file, "  %s:\n    run: ['true']\n", names[i]); len(after) > 0 {
			fmt.Fprintf(&file, "    after: [%s]\n", strings.Join(after, ", "))
		}
	}
	return file.String()
}

func runWorkflowOnce(b *testing.B, file string) workflowCost {
	address, err := clustertest.HoldAddress()
	if err != nil {
		b.Fatal(err)
	}
	defer address.Release()
	dir := b.TempDir()
	mw := func(args ...string) *exec.Cmd {
		cmd := exec.Command("mw", args...)
		cmd.Env = append(os.Environ(), "MW_SERVERS="+address.String(), "MW_ACCESS=none", "MW_CONNECT_TIMEOUT=1m", "MW_DATA="+filepath.Join(dir, "data"))
		return cmd
	}
	dev := mw("dev", "--listen", address.String(), "--workers", "1", "--slots", "2")
	if err := dev.Start(); err != nil {
		b.Fatal(err)
	}
	defer dev.Process.Kill()
	if out, err := mw("submit", "true").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	submit := mw("submit", "--file", "-")
	submit.Stdin = strings.NewReader(file)
	began := time.Now()
	if out, err := submit.CombinedOutput(); err != nil {
		b.Fatalf("%v: %.1000s", err, out)
	}
	c := workflowCost{elapsed: time.Since(began)}
	if err := dev.Process.Signal(os.Interrupt); err != nil {
		b.Fatal(err)
	}
	if err := dev.Wait(); err != nil {
		b.Fatal(err)
	}
	for cmd, megabytes := range map[*exec.Cmd]*float64{submit: &c.clientMB, dev: &c.clusterMB} {
		c.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		*megabytes = float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) / 1024 // Linux reports KiB.
	}
	return c
}
