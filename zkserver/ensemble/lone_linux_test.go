package ensemble_test

import (
	"bytes"
	"context"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// waitsForBell reports whether a goroutine waits in the way that wakes no thread.
func waitsForBell() bool {
	stacks := make([]byte, 1<<20)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("bell.(*Bell).Receive"))
}

func TestWriterWaitsForTheBellAfterALoneProposal(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	n, m, _ := startInline(t, ensemble.Config{Dir: dir, FS: waltest.New(1), SegmentBytes: 1 << 20})
	for i := 0; !waitsForBell(); i++ { // a sync may have been slow
		c := strconv.Itoa(i)
		if err := n.Enqueue(ctx, ensemble.Proposal{Data: []byte(c), Lone: true}); err != nil || m.waitFor(ctx, c) != nil || ctx.Err() != nil {
			t.Fatalf("the writer waits as usual after %d lone proposals: %v", i, err)
		}
	}
}

func TestWriterIgnoresLoneAfterASlowSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, m, _ := startInline(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 1 << 20})
		disk.Inject(func(waltest.Op, string) error {
			time.Sleep(2 * time.Millisecond)
			return nil
		})
		if err := n.Enqueue(t.Context(), ensemble.Proposal{Data: []byte("a"), Lone: true}); err != nil || m.waitFor(t.Context(), "a") != nil {
			t.Fatalf("not applied: %v", err)
		}
		synctest.Wait() // never returns beside a goroutine that waits for the bell
		if waitsForBell() {
			t.Error("the writer waits for the bell")
		}
	})
}
