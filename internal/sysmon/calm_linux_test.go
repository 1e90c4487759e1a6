package sysmon

import (
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// withSlack gives the process a timer slack until the test ends, which stays on one thread. It returns false if it
// could give it only to that thread, because of cgo.
func withSlack(t *testing.T, slack uintptr) (all bool) {
	t.Helper()
	set := func(slack uintptr) bool {
		setThreadSlack(slack)
		_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, slack, 0)
		return errno == 0
	}
	runtime.LockOSThread()
	before := threadSlack()
	t.Cleanup(func() {
		set(uintptr(before))
		calmed.Store(false)
		runtime.UnlockOSThread()
	})
	return set(slack)
}

func TestCalmedThreadGetsItsSlackBack(t *testing.T) {
	can, want := withSlack(t, usualSlack), usualSlack
	if can {
		want = calmSlack
	}
	if did := Calm(); did != can || threadSlack() != want {
		t.Errorf("Calm = %t and leaves a slack of %d, want %t and %d", did, threadSlack(), can, want)
	}
	if Exempt(); threadSlack() != usualSlack {
		t.Errorf("an exempt thread has a slack of %d", threadSlack())
	}
	other := make(chan int)
	go func() { other <- threadSlack() }() // not on this thread, which is locked
	if got := <-other; can && got != calmSlack {
		t.Errorf("another thread has a slack of %d", got)
	}
}

func TestSlackThatSomebodyChoseStays(t *testing.T) {
	const chosen = 1234
	withSlack(t, chosen)
	did := Calm()
	if Exempt(); did || threadSlack() != chosen {
		t.Errorf("Calm = %t, and the slack is %d", did, threadSlack())
	}
}

func TestOnlyWhatIsStartedCalmGetsTheSlack(t *testing.T) {
	withSlack(t, usualSlack)
	var out []byte
	err := StartCalm(func() (err error) {
		out, err = exec.Command("cat", "/proc/self/timerslack_ns").Output()
		return err
	})
	if want := fmt.Sprintln(calmSlack); err != nil || string(out) != want || threadSlack() != usualSlack || StartedCalm() {
		t.Errorf("the process has a slack of %q, %v, want %q; this one has %d", out, err, want, threadSlack())
	}
}
