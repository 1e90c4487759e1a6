// Package repair executes retries and resumes, and resolves the newest run of a task. It reads and submits through
// package client. The decisions are pure: package retries plans what runs again, and defines the outcome
// of a family of runs.
//
//	to run work again          [Repairer.Retry], [Repairer.RetryElements], [Repairer.Resume], [Repairer.Workflow], [Series]
//	to show the present state  [Repairer.Newest], [Repairer.Outcome]
//	to read results            [Repairer.Representative], [Repairer.Distinct]
//	to mark a replaced run     [Repairer.Successor], [Repairer.MarkRetried], and [client.RetryIndex] in a listing
//
// A repair never changes a finished task. It submits a new task that refers to the original. Tasks in /tasks and
// in the history are treated alike.
package repair
