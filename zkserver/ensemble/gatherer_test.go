package ensemble

import (
	"slices"
	"testing"
	"time"
)

func TestWhatIsWaitedFor(t *testing.T) {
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
		{16, 0, time.Second, 14, longestGather},
	} {
		if want, limit := new(gatherer).plan(c.answered, c.waiting, c.took); want != c.want || limit != c.limit {
			t.Errorf("%+v: waits for %d for %v", c, want, limit)
		}
	}
}

// waitsInVain gives after which of n batches the gatherer waits, when nobody ever comes.
func waitsInVain(g *gatherer, n int) (after []int) {
	for i := range n {
		if want, limit := g.plan(8, 0, longestGather); want > 0 {
			g.learn(limit, limit, false)
			after = append(after, i)
		}
	}
	return after
}

func TestWaitsInVainBecomeRare(t *testing.T) {
	var g gatherer
	if got, want := waitsInVain(&g, 4000), []int{0, 2, 6, 14, 30, 62, 126, 254, 510, 1022, 2023, 3024}; !slices.Equal(got, want) {
		t.Errorf("waits after the batches %d, want %d", got, want)
	}
	for range 5000 {
		if want, limit := g.plan(8, 0, time.Millisecond); want > 0 {
			g.learn(limit, limit/2, true)
		}
	}
	if got, want := waitsInVain(&g, 12), []int{0, 1, 2, 3, 4, 5, 7, 11}; !slices.Equal(got, want) {
		t.Errorf("after many that paid: waits after the batches %d, want %d", got, want)
	}
}
