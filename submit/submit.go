package submit

import (
	"context"

	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/task"
)

// Submit adds a task to the queue, and returns once the task is durable. It retries through lost
// connections, sessions and replies, and while the service's disk is full, until ctx is done. It
// never creates the task twice. If ctx is done while the outcome is unknown, the error is an
// [UnknownError]. Concurrent calls share transactions.
//
// A spec without a Key gets a UUID. A Key set by the caller is an idempotency key: if a task with
// that key exists in the queue or the history, Submit returns that task, no matter which process
// created it. The lookup takes constant time, unless the key is a version 4 or version 8 UUID,
// which requires a scan of all tasks.
//
// The error is a [KeyUsedError] if the existing task has a different spec. It wraps
// [ErrNotUnderstood] if the active master lacks a capability that the spec requires, and [ErrFull]
// if too many tasks are waiting.
func (c *Client) Submit(ctx context.Context, spec task.Spec) (*Handle, error) {
	return c.core().Submit(ctx, spec)
}

// SubmitMany adds many tasks to the queue, in concurrent transactions of up to 100 tasks. Each
// transaction has the guarantees of [Client.Submit]. The handles are in the order of specs. Tasks
// are queued in order within a transaction, but concurrent transactions may commit in any order.
// If a task has an order key or is a singleton, the transactions are sequential. Two singletons with
// the same name never share a transaction.
//
// Set an idempotency key on all specs or on none. A repeated submit finds a transaction's tasks
// only if all their keys match. If only some keys are in use, or a key belongs to a different task,
// the error wraps [ErrKeyUsed].
//
// After a transaction fails, SubmitMany completes the transactions in flight and starts no others.
// A limit on waiting tasks can split a transaction that has no idempotency keys.
// A handle is nil if its task was not created or its outcome is unknown.
func (c *Client) SubmitMany(ctx context.Context, specs []task.Spec) ([]*Handle, error) {
	return c.core().SubmitMany(ctx, specs)
}

// SubmitArray is like [Client.Submit] for a spec with an Array. It returns once all element data is
// stored, and no element runs before then. If ctx is done when only part of the data is stored,
// SubmitArray returns both the array and an error. The caller should cancel that array; otherwise
// it fails after 10 minutes. If the server does not respond, the call can outlast ctx by 5 seconds.
//
// Two arrays with the same Key are duplicates only if their values and chosen elements are equal
// too.
func (c *Client) SubmitArray(ctx context.Context, spec task.Spec, e Elements) (*Array, error) {
	return c.core().SubmitArray(ctx, spec, e)
}

// Elements holds the per-element data of an array, which is stored separately from the spec.
type Elements = client.Elements

// SubmitTogether submits a group of tasks atomically, for example a workflow. All tasks are held
// until the last one is stored, so an incomplete group never starts. The handles are in the order
// of members.
//
// With a key, the call is idempotent across processes: it finds the existing tasks and adds the
// missing tasks. A member without its own key gets the key "KEY/NAME". The error is a
// [KeyUsedError] if the key belongs to different tasks.
//
// After an error, no task runs unless the error wraps [coordinator.ErrUnknownOutcome]. Without a
// key, the tasks already submitted are cancelled.
//
// A member with its own key may already exist, for example from an earlier call. Its dependents
// then depend on the existing task.
//
// A member that is a singleton waits for the earlier singletons with its name, also outside the group.
func (c *Client) SubmitTogether(ctx context.Context, key string, members []Member) ([]*Handle, error) {
	return c.core().SubmitTogether(ctx, key, members)
}

// A Member is one task of an atomic group submit; see [Client.SubmitTogether].
type Member = client.Member

// A MemberAfter is a dependency on another member, identified by its index.
type MemberAfter = client.MemberAfter

// SubmitWorkflow submits a spec that has a [task.Workflow] with a plan. It creates the workflow and
// its steps atomically, like [Client.SubmitTogether], and returns the steps in the order of the plan.
// The "reused" parameter lists existing tasks that count as further steps.
//
// If the spec's key matches a workflow, SubmitWorkflow returns that workflow. If the key is unique,
// it then returns no steps, because the existing workflow may have other steps.
//
// An older master has no workflow objects. If the spec needs no more than an atomic submit,
// SubmitWorkflow then creates only the steps, and the workflow's handle is nil.
func (c *Client) SubmitWorkflow(ctx context.Context, spec task.Spec, reused ...task.ID) (w *Handle, steps []*Handle, err error) {
	return c.core().SubmitWorkflow(ctx, spec, reused...)
}

// TaskWithKey returns the task that holds an idempotency key. The error wraps [ErrNoTask] if no
// task holds the key.
func (c *Client) TaskWithKey(ctx context.Context, key string) (task.ID, error) {
	return c.core().TaskWithKey(ctx, key)
}

// An UnknownError reports that a task may or may not have been created. Either ctx was done before
// the outcome was determined, or the tasks that would reveal the outcome were deleted. The error
// wraps [coordinator.ErrUnknownOutcome].
type UnknownError = client.UnknownError

// A KeyUsedError reports that an idempotency key belongs to a task with a different spec. Its fields are the Key
// and the ID of that Task. The transaction created no tasks. The error wraps [ErrKeyUsed].
type KeyUsedError = client.KeyUsedError

// ErrKeyUsed reports that an idempotency key belongs to a different task (see [KeyUsedError]), or
// that only some of a transaction's keys are in use.
var ErrKeyUsed = client.ErrKeyUsed

// ErrNotStarted reports that an earlier group submit with the same key was cancelled, or remained
// incomplete for a day. None of its tasks has run or will run.
var ErrNotStarted = client.ErrNotStarted

// ErrFull reports that tasks were not submitted, because too many tasks are waiting. The error
// that wraps it is a [FullError]. See also [Config].WaitIfFull.
var ErrFull = client.ErrFull

// A FullError reports that a submit would exceed a limit on waiting tasks. It wraps [ErrFull].
type FullError = client.FullError

// ErrNotUnderstood reports that the master lacks a capability that a task requires. Nothing was
// submitted, because that master would run the task incorrectly. If no master is active, the check
// applies to the most recent master.
var ErrNotUnderstood = client.ErrNotUnderstood
