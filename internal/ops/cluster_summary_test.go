package ops

import (
	"encoding/json"
	"testing"

	"github.com/mwqueue/mw/master/board"
)

func TestTasksOnTheirWayToTheHistoryAreNotWaiting(t *testing.T) {
	data, err := json.Marshal(board.Counts{Waiting: 2, Moving: 30, Retiring: 27, Parked: 1})
	if err != nil {
		t.Fatal(err)
	}
	var counts boardCounts
	if err := json.Unmarshal(data, &counts); err != nil {
		t.Fatal(err)
	}
	if got := counts.waiting(); got != 6 {
		t.Errorf("waiting = %d, want 6", got)
	}
}
