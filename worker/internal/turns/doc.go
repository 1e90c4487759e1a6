// Package turns is the worker's array runner. A worker is assigned units, which are ranges of array
// elements that run sequentially in one slot. The package picks each unit's next element, and
// reports the outcomes of all units in batches, about 25 times per second.
//
//	turns := turns.New(log, keep)      // once per worker
//	go turns.Write(ctx, session, gone) // once per session
//
//	turn := turns.Add(turns.Assigned{…}) // once per unit
//	for {
//		e, ok := turn.Next(ctx) // blocks while reports lag too far behind
//		if !ok {
//			break
//		}
//		… // run the element
//		turn.End(turns.End{…})
//	}
//	turn.Close() // allows the assignment to be deleted
//
// The files are:
//
//	array_report_scheduling.go  decides what to report and when; no I/O
//	array_range_progress.go     the progress of one unit; no I/O
//	array_report_commit.go      transactions that create parts and update or delete assignments
//	array_value_cache.go        reads and caches the values of elements
//
// The section "Arrays" of docs/internals/znodes.md specifies the records.
package turns
