package sysmon

import (
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func threadSlack(t *testing.T) int {
	t.Helper()
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return slack
}

// withSlack gives the process a timer slack until the test ends, which stays on one thread. It returns false if it
// could give it only to that thread, because of cgo.
func withSlack(t *testing.T, slack uintptr) (all bool) {
	t.Helper()
	set := func(slack uintptr) bool {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, slack, 0, 0, 0)
		_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, slack, 0)
		return errno == 0
	}
	runtime.LockOSThread()
	before := threadSlack(t)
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
	if did := Calm(); did != can || threadSlack(t) != want {
		t.Errorf("Calm = %t and leaves a slack of %d, want %t and %d", did, threadSlack(t), can, want)
	}
	if Exempt(); threadSlack(t) != usualSlack {
		t.Errorf("an exempt thread has a slack of %d", threadSlack(t))
	}
}

func TestSlackThatSomebodyChoseStays(t *testing.T) {
	const chosen = 1234
	withSlack(t, chosen)
	did := Calm()
	if Exempt(); did || threadSlack(t) != chosen {
		t.Errorf("Calm = %t, and the slack is %d", did, threadSlack(t))
	}
}
