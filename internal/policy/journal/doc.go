// Package journal holds the records and rules of durable functions. It does no I/O; package durable stores the records.
//
// A durable function restarts from the top in every attempt. Each call has a [Key], under which the task's journal
// stores an [Entry]. A [Function] replays the stored entries, and passes the other calls to the [Store] of its [Run].
// Only a function that is declared durable has a journal. A script declares itself with its first call.
//
// # Corner cases
//
// docs/guides/durable-functions.md states the main rules. These rules complete them:
//
//   - If a function ignores a suspension and returns, it is suspended anyway, and its result is discarded.
//   - If an outcome cannot be stored, the attempt fails, even if the function catches the error.
//   - A step that snoozes runs again after the delay, even if it has no retries left. In Go, the snooze counts as one
//     of the step's tries.
//   - A failed step runs again if no call has started after its failure, even if concurrent steps have finished later.
//   - A null message is not a timeout, and fits every type. A receive with the timeout 0 returns a queued message or
//     times out immediately. A discarded poison message appears as a step whose name starts with "discard".
//   - A call's arguments can contain the task's own ID, although a resume changes that ID.
//   - If concurrent resumes start two tasks, one task continues, and the other fails without running a step.
//   - Publishing a state makes no failure final, and is no progress. The state survives when the function continues as new.
//   - Waking a task ends its sleep or backoff, times out its receive, or fires the first timer of its select.
//
// # Legacy journals
//
// A legacy journal has no entries for submits and sends. The task finds its children and messages by idempotency keys,
// which it derives from [Progress].Origin and a digest of the call, until it finishes or continues as new. There are two
// kinds of legacy journals:
//
//   - A function has made its first call without the declaration. That call fails the task, but releases up to 1.6.0
//     perform it. Their entries can list accepted messages; see [Run.WasSent].
//   - A script's submits and sends never have entries.
//
// Masters serve requests without [Request].Durable, because workers of 1.6.0 send them during a rolling upgrade. These
// workers can continue a legacy journal, but no other journal of a declared function.
package journal
