package repair

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/internal/client/conn"
	"github.com/mwqueue/mw/internal/client/create"
	"github.com/mwqueue/mw/internal/client/read"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Repairer retries and resumes the tasks of one queue. It is safe for concurrent use.
type Repairer struct {
	client   Client
	conn     *conn.Conn
	creator  *create.Creator
	finder   *lookup.Finder
	families lookup.Client
}

// New returns a Repairer that shares the parts of a low-level client.
func New(client Client, c *conn.Conn, creator *create.Creator, finder *lookup.Finder) *Repairer {
	return &Repairer{client, c, creator, finder, lookup.Client{Finder: finder, WithSession: c.WithSession}}
}

// A Client reads and creates tasks for a [Repairer]. Package submit implements it, because a new task needs that
// package's inputs, seals and handles.
type Client interface {
	// Task reads a task with its last attempt. Specs reads no attempts, and omits tasks that do not exist.
	Task(ctx context.Context, id task.ID) (read.Task, error)
	Specs(ctx context.Context, ids []task.ID) ([]read.Task, error)

	// All yields tasks newest first, without attempts. An empty name or owner matches every task.
	All(ctx context.Context, name, owner string) iter.Seq2[read.Task, error]

	Steps(ctx context.Context, workflow task.ID) ([]read.Task, error)
	Array(ctx context.Context, id task.ID) (*Array, error)
	Schedule(ctx context.Context, name string) (task.Schedule, error)

	// LoadResult returns the attempt with its result, if the record lacks the result and the blob store has it.
	// It does not wait for an outage of the store to end.
	LoadResult(ctx context.Context, a task.Attempt) (task.Attempt, error)

	// KeyHolder returns the zero Task if the idempotency key is unused.
	KeyHolder(ctx context.Context, key string) (read.Task, error)
	Caller(ctx context.Context) caller.Identity

	// Create submits a task, or an array with the given elements.
	Create(ctx context.Context, spec task.Spec, e create.Elements, guards []create.Guard) (Ref, error)

	// CreateMany submits independent tasks. After an error, a task that was not created has the zero Ref.
	CreateMany(ctx context.Context, specs []task.Spec) ([]Ref, error)

	// CreateWorkflow submits the steps in the spec's plan. The reused tasks count as further steps.
	CreateWorkflow(ctx context.Context, spec task.Spec, reused []task.ID, guards []create.Guard) (Ref, error)

	// Shrink moves the large fields of a spec to the blob store, as a submit would.
	Shrink(ctx context.Context, spec task.Spec) (task.Spec, error)

	SealKey(ctx context.Context) (seal.Key, error)

	// RenewSeal extends the seal of a retry to its new dependencies.
	RenewSeal(ctx context.Context, retry, original task.Spec) (task.Spec, error)
}

// A Ref refers to a task that a repair has submitted. The zero Ref refers to no task.
type Ref struct {
	ID     task.ID
	Joined bool // an idempotency key has matched an existing task
	Handle any  // the *submit.Handle, whose package imports this package
}

// An Array is a job array whose elements are stored.
type Array struct {
	ID   task.ID
	Spec task.Spec
	ElementReader
}

// An ElementReader reads the elements of one array.
type ElementReader interface {
	Progress(ctx context.Context) (*array.Progress, error)

	// Again returns the shape and the elements of a retry of the given ranges.
	Again(ctx context.Context, some []array.Range) (task.Array, create.Elements, error)

	// StoredValues returns all blocks of values, without decoding them.
	StoredValues(ctx context.Context) ([][]byte, error)
}

// An unknownError is a submit.UnknownError.
type unknownError interface {
	error
	Repeatable() bool
	Unwrap() error
}
