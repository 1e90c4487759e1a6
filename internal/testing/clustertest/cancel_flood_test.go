package clustertest_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

var floodTasks = flag.Int("flood", 0, "number of tasks for TestCancelFlood")

// TestCancelFlood submits many tasks to a cluster without workers, and cancels them all. It prints
// the wall time and the CPU time of both steps, and the growth of the server's memory.
func TestCancelFlood(t *testing.T) {
	if *floodTasks == 0 {
		t.Skip("a benchmark: go test ./internal/testing/clustertest -run TestCancelFlood -v -timeout 30m -args -flood 1000000")
	}
	c := startCluster(t, clustertest.Config{SessionTimeout: 40 * time.Second})
	server, master := c.Server().PID(), must(c.StartMaster("m1"))(t).PID()
	run := func(stdin string, args ...string) {
		cmd := exec.CommandContext(t.Context(), c.Binary(), args...)
		cmd.Env, cmd.Stdin, cmd.Stderr = c.Environ(), strings.NewReader(stdin), os.Stderr
		began, ofServer, ofMaster := time.Now(), cpuTime(t, server), cpuTime(t, master)
		if n := bytes.Count(must(cmd.Output())(t), []byte("\n")); n != *floodTasks {
			t.Fatalf("mw %s printed %d IDs, want %d", args[0], n, *floodTasks)
		}
		ofClient := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		ofServer, ofMaster = cpuTime(t, server)-ofServer, cpuTime(t, master)-ofMaster
		t.Logf("%s: %.1f s; CPU %.1f s (client %.1f, server %.1f, master %.1f)", args[0], time.Since(began).Seconds(),
			(ofClient + ofServer + ofMaster).Seconds(), ofClient.Seconds(), ofServer.Seconds(), ofMaster.Seconds())
	}
	must(0, openClient(t, c).Connect(t.Context()))(t)
	var lines strings.Builder
	for i := range *floodTasks {
		fmt.Fprintln(&lines, "echo", i)
	}
	run(lines.String(), "submit", "--detach", "-")
	before := memoryOf(t, server, "VmRSS")
	// Reset the peak that VmHWM reports; see proc_pid_clear_refs(5).
	must(0, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", server), []byte("5"), 0))(t)
	run("", "cancel", "--state", "waiting")
	peak := memoryOf(t, server, "VmHWM")
	t.Logf("server memory: %d MiB after the submit, at most %d MiB during the cancellation (%+.0f%%)",
		before>>20, peak>>20, 100*float64(peak-before)/float64(before))
}
