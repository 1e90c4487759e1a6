package array_test

import (
	"fmt"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A master assigns five elements to a worker, which reports that the second one failed.
func Example() {
	progress := array.NewProgress(5)
	r, letters, _ := progress.Take(array.MaxUnit)
	unit := array.Unit{Task: 42, Range: r}
	fmt.Println("assigned:", unit.Name())

	turn := array.NewTurn(unit, array.Owed{Letters: letters}, false)
	for {
		position, _, ok := turn.Begin()
		if !ok {
			break
		}
		if position == 1 {
			turn.End(array.Failed, 0)
		} else {
			turn.End(array.Done, 0)
		}
	}
	spans, _, over := turn.Report()
	part := array.Part{Worker: "w1-0badcafe", Spans: spans}
	fmt.Printf("reported: %s, over: %v\n", part.Encode(), over)

	progress.Fold(part)
	fmt.Printf("progress-0: %s\nprogress: %s\n", progress.Block(0), progress.Counts().Encode())

	failed, _ := array.ParseSelection("42.failed")
	fmt.Println("failed:", failed.Of(task.Array{Count: 5}, progress))
	// Output:
	// assigned: task-0000000042.0-4
	// reported: {"worker":"w1-0badcafe","spans":[{"first":0,"letters":"dfddd"}]}, over: true
	// progress-0: dfddd
	// progress: {"done":4,"failed":1}
	// failed: [{1 1}]
}
