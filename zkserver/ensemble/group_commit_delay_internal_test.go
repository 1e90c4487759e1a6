package ensemble

import (
	"slices"
	"testing"
	"time"
)

func TestCommitDelayPlan(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		answered, waiting int
		took              time.Duration
		want              int
		limit             time.Duration
	}{
		{2, 1, ms, 0, 0},
		{0, 8, ms, 0, 0},
		{2, 2, ms, 4, ms / 2},
		{16, 0, ms, 14, ms},
		{16, 0, time.Second, 14, maxCommitDelay},
	} {
		if want, limit := new(commitDelay).plan(c.answered, c.waiting, c.took); want != c.want || limit != c.limit {
			t.Errorf("%+v: waits for %d for %v", c, want, limit)
		}
	}
}

// failedWaits simulates n batches, with no new command arriving after any of them. It returns the
// numbers of the batches after which g decided to wait.
func failedWaits(g *commitDelay, n int) (after []int) {
	for i := range n {
		if want, limit := g.plan(8, 0, maxCommitDelay); want > 0 {
			g.record(limit, limit, false)
			after = append(after, i)
		}
	}
	return after
}

func TestCommitDelayBacksOff(t *testing.T) {
	var g commitDelay
	if got, want := failedWaits(&g, 4000), []int{0, 2, 6, 14, 30, 62, 126, 254, 510, 1022, 2023, 3024}; !slices.Equal(got, want) {
		t.Errorf("waits after the batches %d, want %d", got, want)
	}
	for range 5000 {
		if want, limit := g.plan(8, 0, time.Millisecond); want > 0 {
			g.record(limit, limit/2, true)
		}
	}
	if got, want := failedWaits(&g, 12), []int{0, 1, 2, 3, 4, 5, 7, 11}; !slices.Equal(got, want) {
		t.Errorf("after many successful waits: waited after batches %d, want %d", got, want)
	}
}
