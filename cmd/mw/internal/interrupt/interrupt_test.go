package interrupt

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// The end of its terminal drains a worker, unless nohup was asked for.
func TestHangupIsHeardUnlessIgnored(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("not tested: SIGHUP is ignored here")
	}
	signals := NotifyHangup(make(chan os.Signal, 1))
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	select {
	case <-signals:
	case <-time.After(10 * time.Second):
		t.Error("a hangup is not heard")
	}
	signal.Stop(signals)

	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	NotifyHangup(signals)
	if !signal.Ignored(syscall.SIGHUP) {
		t.Error("an ignored hangup is heard")
	}
}

func TestASignalHeardTwiceIsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals := make(chan os.Signal, 2)
		signals <- syscall.SIGTERM
		go func() {
			time.Sleep(time.Second)
			signals <- syscall.SIGHUP
		}()
		if got := WaitForNext(t.Context(), signals); got != syscall.SIGHUP {
			t.Errorf("the next signal is %v, want the later one", got)
		}
	})
}
