package foreground

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// The second task's output is fetched while the first task is still printing, and is printed
// afterwards.
func TestOrderedOutputBuffersUntilTurn(t *testing.T) {
	for _, tt := range []struct {
		name  string
		lines int
		waits bool // the buffer fills up, so the writer blocks
	}{
		{"short", 10, false},
		{"long", 2 * maxBuffered / 10, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out, errs bytes.Buffer
				turn, fetched, released := make(chan struct{}), false, make(chan error)
				go func() {
					a := &orderedOutput{turn: turn}
					stdout, stderr := a.writer(&out), a.writer(&errs)
					for n := range tt.lines {
						fmt.Fprintf(stdout, "%9d\n", n)
					}
					fmt.Fprint(stderr, "end")
					fetched = true
					released <- a.release()
				}()
				synctest.Wait()
				if out.Len() > 0 || fetched == tt.waits {
					t.Errorf("before its turn %d bytes are printed, fetched: %v", out.Len(), fetched)
				}
				fmt.Fprintln(&out, "first")
				close(turn)
				if err := <-released; err != nil {
					t.Error(err)
				}
				text := out.String()
				if !strings.HasPrefix(text, "first\n        0\n        1\n") || len(text) != len("first\n")+10*tt.lines || errs.String() != "end" {
					t.Errorf("%d bytes are printed, the first %.40q, and on stderr %q", len(text), text, errs.String())
				}
			})
		})
	}
}
