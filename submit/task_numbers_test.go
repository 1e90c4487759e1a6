package submit

import (
	"math/rand/v2"
	"testing"

	"github.com/mwqueue/mw/task"
)

// The ranges overlap, extend beyond the next number, and lie on both sides of the point where the counter wraps.
func TestNumberScanFindsUsedNumbers(t *testing.T) {
	const next, oldest = task.Seq(20), ^task.Seq(0) - 40
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var ranges []numberRange
		isUsed := make(map[task.Seq]bool)
		for range random.IntN(6) {
			first, size := oldest+task.Seq(random.IntN(70)), task.Seq(random.IntN(12))
			ranges = append(ranges, numberRange{first, first + size})
			for i := range size + 1 {
				isUsed[first+i] = true
			}
		}
		x := &numberScan{next: next}
		x.setUsed(ranges)
		for from := oldest; from != next; from++ {
			var want numberRange
			wantFound := false
			for n := from; n != next; n++ {
				if isUsed[n] && !wantFound {
					want.first, wantFound = n, true
				}
				if isUsed[n] {
					want.last = n
				}
				if got, found := x.usedIn(from, n+1); got != want || found != wantFound {
					t.Fatalf("%v: usedIn(%d, %d) = %v, %t; want %v, %t", x.used, from, n+1, got, found, want, wantFound)
				}
			}
		}
	}
}
