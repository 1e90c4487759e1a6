package ensemble_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// After a lone proposal the writer waits in another way, and must hear all that it hears otherwise.
func TestWriterHearsProposalsAndTheEndAfterALoneOne(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n, m, stop := startInline(t, ensemble.Config{Dir: dir, FS: waltest.New(1), SegmentBytes: 1 << 20})
	for i := range 300 {
		c := strconv.Itoa(i)
		if err := n.Enqueue(ctx, ensemble.Proposal{Data: []byte(c), Lone: i%3 > 0}); err != nil || m.waitFor(ctx, c) != nil {
			t.Fatalf("%s is not applied: %v", c, err)
		}
	}
	if err := stop(); !errors.Is(err, context.Canceled) {
		t.Errorf("stop: %v", err)
	}
}
