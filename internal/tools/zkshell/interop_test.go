package zkshell_test

import (
	"bytes"
	_ "embed"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// script is repeatable: it works only under /it, and deletes that subtree.
//
//go:embed testdata/interop.zk
var script string

// zkCli.sh and this shell print the same output for the same commands, against both Apache
// ZooKeeper and mw's server.
func TestInteropOutputMatchesZkCli(t *testing.T) {
	if n := strings.Count(script, "\n"); n < 80 {
		t.Fatalf("the script has only %d commands", n)
	}
	reference.Need(t)
	for _, server := range []struct {
		name  string
		start func(*testing.T) string
	}{
		{"Apache ZooKeeper", func(t *testing.T) string { return reference.Start(t).Addr() }},
		{"mw server", func(t *testing.T) string { return zktest.NewServer(t).Addr() }},
	} {
		t.Run(server.name, func(t *testing.T) {
			addr := server.start(t)
			theirs, theirEvents := splitOutput(zkCli(t, addr, script))
			text, _ := run(t, addr, script)
			ours, ourEvents := splitOutput(text)
			if diff := cmp.Diff(theirs, ours); diff != "" {
				t.Errorf("lines (-zkCli.sh +ours):\n%s", diff)
			}
			if diff := cmp.Diff(theirEvents, ourEvents); diff != "" {
				t.Errorf("events (-zkCli.sh +ours):\n%s", diff)
			}
		})
	}
}

// zkCli runs a script with zkCli.sh and returns its output.
func zkCli(t *testing.T, addr, script string) string {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), reference.Shell, "-server", addr)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(script), &out, &out
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "JVMFLAGS="+reference.JVMFlags+" -Dfile.encoding=UTF-8 -Dstdout.encoding=UTF-8 -Dstderr.encoding=UTF-8")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "state:SyncConnected type:None") {
		t.Fatalf("zkCli.sh was not connected; it printed:\n%s", out.String())
	}
	return out.String()
}

var (
	// The noise pattern matches JVM messages, banner lines and event headers.
	noise = regexp.MustCompile(`^(SLF4J: .*|Connecting to .*|Welcome to ZooKeeper!|JLine support is .*|WATCHER::|)$`)

	// Numbers and times that differ from run to run.
	hexes = regexp.MustCompile(`0x[0-9a-f]+`)
	times = regexp.MustCompile(`^([cm]time) = .*`)
)

// splitOutput splits shell output into results and watch events. It drops noise and masks values
// that differ between runs. Events are returned separately because zkCli.sh prints them from
// another thread, so their position among the results varies.
func splitOutput(output string) (answers, events []string) {
	for line := range strings.Lines(output) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case noise.MatchString(line), strings.HasPrefix(line, "WatchedEvent") && strings.Contains(line, "type:None"):
		case strings.HasPrefix(line, "WatchedEvent"):
			events = append(events, line)
		default:
			line = hexes.ReplaceAllString(line, "0x…")
			answers = append(answers, times.ReplaceAllString(line, "$1 = …"))
		}
	}
	return answers, sortRemoved(events)
}

// sortRemoved sorts the events caused by one "removewatches" command, because zkCli prints them in
// hash table order.
func sortRemoved(events []string) []string {
	for i := range events {
		for j := i; j > 0 && strings.Contains(events[j], "WatchRemoved") && strings.Contains(events[j-1], "WatchRemoved") && events[j] < events[j-1]; j-- {
			events[j], events[j-1] = events[j-1], events[j]
		}
	}
	return events
}
