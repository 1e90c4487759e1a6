// Package array defines the records and algorithms for job arrays. An array is one task that runs
// once per element, and can have millions of elements, so each record covers many elements. Like
// package task, this package does no I/O.
// This package is part of mw's implementation, and may change in any release.
//
//	client   Values              stores the elements' values in a few znodes
//	master   Progress            tracks each element's state, in blocks of 100,000
//	         Take, Pace          select and size the next unit for a worker
//	worker   Turn, Fill          iterate over a unit and build each element's command
//	         Part                reports finished elements
//	master   Progress.Fold       merges a report into the progress
//	client   Progress, Results   hold the outcomes
//	         Selection           selects elements: 42.7, 42.10-20, 42.failed
//
// This package identifies elements by zero-based position, while users see element numbers.
// [task.Array] converts between the two.
//
// # Each element is recorded once
//
// At any time, an element is either waiting, covered by an assignment, or recorded as finished in a
// part or in the progress. Each transaction in docs/internals/znodes.md, section "Arrays", moves elements from
// one of these states to another. Callers must follow these rules:
//
//   - A worker writes everything that [Turn.Report] returns in one transaction.
//   - A master deletes the parts that it has folded in the transaction that writes the progress. It
//     calls [Progress.Release] for their spans only after that transaction.
//   - A new master reads assignments first, then parts, then the progress. It calls [Progress.Hold]
//     for each range from [Owed.Left] and for the spans of the parts.
package array
