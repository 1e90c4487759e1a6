package lookup

import (
	"math"
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestBlocksToScan(t *testing.T) {
	const block, last = task.HistoryBlock, math.MaxUint32 - task.HistoryBlock + 1
	for _, tt := range []struct {
		name       string
		from, next task.Seq
		reach      Reach
		want       []task.Seq
	}{
		{"one block", 1, block, Everything, []task.Seq{0}},
		{"two blocks", block - 1, block + 1, Everything, []task.Seq{0, block}},
		{"the counter wraps", math.MaxUint32, 1, Everything, []task.Seq{last, 0}},
		{"only the oldest and the newest", last, 100 * block, 2 * block, []task.Seq{last, 0, 98 * block, 99 * block}},
	} {
		if got, err := blocksToScan(t.Context(), nil, tt.from, tt.next, 0, tt.reach); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, %v, want %v", tt.name, got, err, tt.want)
		}
	}
}
