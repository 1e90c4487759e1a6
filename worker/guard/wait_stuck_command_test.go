package guard

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

var errLate = errors.New("late")

// commandWithoutGuard returns a command for a synctest bubble, and a function that returns its requests to the guard.
func commandWithoutGuard(t *testing.T) (cmd *Command, sent func() []byte) {
	in, err := os.Create(filepath.Join(t.TempDir(), "requests"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close() })
	requests, err := socket.NewRawStream(in)
	if err != nil {
		t.Fatal(err)
	}
	cmd = newCommand(1, "", &link{in: in, requests: requests, alarm: time.NewTimer(time.Hour)})
	return cmd, func() []byte {
		frames, err := os.ReadFile(in.Name())
		if err != nil {
			t.Fatal(err)
		}
		return frames
	}
}

// Wait gives up on a stuck command only after the guard has confirmed the kill.
func TestWaitGivesUpOnStuckCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cmd, _ := commandWithoutGuard(t)
		link := cmd.link
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errLate)
		defer cancel()
		began := time.Now()
		time.AfterFunc(time.Minute, func() {
			link.mu.Lock()
			defer link.mu.Unlock()
			link.watchdog.answered(1, 1)
		})
		e, cause := cmd.Wait(ctx, time.Second)
		if took := time.Since(began); !e.Stuck || cause != errLate || took < time.Minute || took > time.Minute+2*time.Second {
			t.Errorf("after %v: %+v, %v", took, e, cause)
		}
	})
}
