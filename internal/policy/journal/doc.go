// Package journal holds the records and rules of durable functions. It does no I/O; package durable stores the records.
//
// A durable function restarts from the top in every attempt. Each call has a [Key], under which the task's journal
// stores an [Entry]. A [Run] replays the stored entries, and passes the other calls to its [Store].
//
// # Declared functions
//
// A [Function] applies the rules of a function that has declared itself durable. docs/guides/durable-functions.md
// states them. These are the corner cases:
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
// # Undeclared functions
//
// A function that has not declared itself has only steps, sleeps and receives. Its rules are frozen, and their code is
// in undeclared.go and undeclared_sends.go. Waiting for a child keeps the process, a cancellation ends a suspended
// task without a replay, and the task's retries count since its last suspension. Unlike a declared function, it counts
// as an ordinary task when its token is revoked or its owner is removed.
//
// A step's failure is stored only if the function continues with another call. The first run gets the original error.
// A replay gets a copy in Python, the text and the causes in Go, and the exit code without the output in a script.
//
// If the attempt fails or snoozes, the next attempt or a resume runs a failed step again in these cases:
//
//  1. No step, sleep or receive has completed since the step failed.
//  2. The task failed with the step's error: it returned, raised or wrapped that error, or exited with the step's
//     exit code. Exit code 1 is too common to count. If several steps match, only the last step counts.
//  3. The task failed with an unrelated error, and only sleeps and timed-out receives followed its last failed step,
//     as in a retry loop that gives up.
//
// After a shutdown or a timeout, only the first case applies. A failed step does not run again if a later step with
// the same name has succeeded. "mw resume --from" runs any failed step again, and "mw step --rerun-failed" runs it
// on every replay. To make a fallback permanent, a function must handle the error inside the step.
//
// Children are matched by a digest of their arguments and options. A replay reuses them, but a retry or a resume
// replaces unsuccessful children, and a resume also repeats a successful child that the history has deleted. To
// submit a child only once, a function must submit it in a step that returns its ID, and wait outside the step.
//
// A replay does not send a message again, and its send succeeds even if the recipient has been deleted. Scripts, and
// recipients that are named by an idempotency key, lack that guarantee unless the send is in a step.
//
// If the declaration is added while a task has entries, its journal is a legacy journal. The task finds its children
// and sends by the rules of this section, until it finishes or continues as new.
//
// # Undeclared functions on remote workers
//
// docs/reference/remote-workers.md specifies the protocol for declared functions. For other functions, a worker
// refuses calls inside a step, and follows these rules:
//
//  1. If the job has "replay", post to the route journal once, before the first call, to get the entries.
//  2. If the call's entry has "done" and no "blob", return its "value". With "timed_out", the receive has timed out.
//  3. If the call is a step without an entry or with "rerun", run it. If its entry has only "failed", fail with the
//     stored "error".
//  4. Post the key to the route entries. Add the "value" of a step that has just run, in the format of a report's
//     "result", or the "seconds" of a sleep or a timeout.
//  5. If the response has "done", use it as in rule 2. The first stored value wins. A value with a secret is refused.
//  6. Otherwise, stop the handler. Report the outcome "snoozed" with the response's "awaits" and "retry_after",
//     whatever the handler returns.
//
// If the handler continues after a failed step, post that step's key with "failed" and an "error" of up to 2 KiB before
// the next call. If the handler fails, post the steps that caused it in the same way with "rerun" before the report.
//
// If the job has "replay", post to the route origin once, before the job first submits a child or sends a message. If
// the response has "origin", derive the idempotency keys of children and messages from that value instead of the job's
// "idempotency_key". If "waiting" is true, the job is continuing after a suspension: outside of steps, reuse failed
// children instead of replacing them. If the response has "declared" but not "legacy", fail permanently.
//
// Add "sent" to a step's result or a wait: up to 500 digests of accepted messages that no
// entry lists yet. A digest has 32 characters, and covers the recipient, the topic, the key and the value. If a send
// fails with "no_task" and an entry lists its digest, treat the send as accepted.
package journal
