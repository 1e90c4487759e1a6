package master

import (
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
)

func TestDeathIsLoggedOnceWithOverlappingRemovals(t *testing.T) {
	for _, results := range [][]board.Result{{board.Outdated, board.Done}, {board.Done, board.Outdated}} {
		var out strings.Builder
		log, ds := zerolog.New(&out), make(departures)
		b := board.New(board.Limits{}, time.Now()) // the assignment list is already gone
		ds.get("w").left = true
		ds.get("w").units["task-0000000001"] = "task-0000000001"
		remove := board.Move{Kind: board.RemoveList, From: "w", Why: records.ConnectionRefused}
		for range results {
			ds.sending([]board.Move{remove})
		}
		for _, result := range results {
			ds.removalEnded(board.Outcome{Move: remove, Result: result}, log)
			ds.logCleanStops(b, log)
		}
		got := out.String()
		if strings.Count(got, "\n") != 1 || !strings.Contains(got, "worker died") || !strings.Contains(got, `"tasks":1`) {
			t.Errorf("results %v: want one death with one task, got:\n%s", results, got)
		}
		if len(ds) != 0 {
			t.Errorf("results %v: the worker is still tracked", results)
		}
	}
}
