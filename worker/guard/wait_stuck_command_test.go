package guard

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/sys/rawio"
)

var errLate = errors.New("late")

// Wait gives up on a stuck command only after the guard has confirmed the kill.
func TestWaitGivesUpOnStuckCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		requests, err := rawio.NewStream(in)
		if err != nil {
			t.Fatal(err)
		}
		link := &link{in: in, requests: requests, alarm: time.NewTimer(time.Hour)}
		cmd := &Command{link: link, ended: make(chan End, 1)}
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
