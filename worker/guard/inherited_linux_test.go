package guard

import (
	"fmt"
	"os"
	"syscall"
	"testing"
)

func TestCommandsHaveTheTimerSlackOfTheirWorker(t *testing.T) {
	want, err := os.ReadFile("/proc/self/timerslack_ns")
	if err != nil {
		t.Skip(err)
	}
	c := newTestLauncher(t)
	cmd := mustStart(t, c, script(t, "cat /proc/self/timerslack_ns"))
	if e := await(t, "end", cmd.ended); string(e.Stdout.Tail) != string(want) {
		t.Errorf("a command has a timer slack of %q ns, its worker %q", e.Stdout.Tail, want)
	}
}

func TestCommandsDoNotIgnoreWhatTheirGuardDropped(t *testing.T) {
	c := newTestLauncher(t)
	cmd := mustStart(t, c, script(t, "grep SigIgn /proc/self/status"))
	e := await(t, "end", cmd.ended)
	var ignored uint64 // bit 0 is signal 1
	if _, err := fmt.Sscanf(string(e.Stdout.Tail), "SigIgn: %x", &ignored); err != nil {
		t.Fatalf("%v in %q", err, e.Stdout.Tail)
	}
	if ignored>>34 != 0 || ignored&(1<<(syscall.SIGCHLD-1)) != 0 {
		t.Errorf("a command ignores signals: %x", ignored)
	}
}
