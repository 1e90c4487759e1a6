package submit

import (
	"context"
	"time"
	"weak"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A ResultOrError holds the return values of [Handle.Result].
type ResultOrError struct {
	Result Result
	Err    error
}

// A SpecFunc receives the spec and the submit time of the task at an index. It must not keep the spec.
type SpecFunc func(index int, spec *task.Spec, submitted time.Time)

// ResultEach is like [Handle.Result] for many tasks, whose reads it sends in batches. The first read of a task
// usually includes its spec, which ResultEach passes to onSpec.
func (c *Client) ResultEach(ctx context.Context, handles []*Handle, onSpec SpecFunc) ([]ResultOrError, error) {
	b := resultBatch{handles: handles, results: make([]ResultOrError, len(handles)), onSpec: onSpec}
	err := c.withSession(ctx, func(s *coordinator.Session) error {
		gen, err := c.creator.currentGeneration(ctx, s)
		if err != nil {
			return err
		}
		return b.read(ctx, s, gen)
	})
	if err != nil {
		return nil, err
	}
	return b.results, async.Each(ctx, readsInFlight, b.unusual, func(ctx context.Context, i int) error {
		b.results[i].Result, b.results[i].Err = handles[i].Result(ctx)
		return nil
	})
}

// A resultBatch is the state of one call of [Client.ResultEach].
type resultBatch struct {
	handles []*Handle
	results []ResultOrError
	onSpec  SpecFunc
	unusual []int // the tasks that must be read one by one, such as missing and replaced tasks
}

func (b *resultBatch) read(ctx context.Context, s *coordinator.Session, gen *generation) error {
	b.unusual = nil
	var verified, unverified []int
	for i, h := range b.handles {
		switch {
		case !h.belongsTo(gen):
			b.unusual = append(b.unusual, i)
		case h.identity.Load().isVerifiedIn(s):
			verified = append(verified, i)
		default:
			unverified = append(unverified, i)
		}
	}
	b.readCompletions(ctx, s, verified)
	return b.readSnapshots(ctx, s, unverified)
}

func (b *resultBatch) readCompletions(ctx context.Context, s *coordinator.Session, indexes []int) {
	for k, completion := range taskstore.Completions(ctx, s, b.ids(indexes)) {
		i := indexes[k]
		if t, ok := completion.Snapshot(b.handles[i].id); ok {
			b.setResult(i, &t)
		} else {
			b.unusual = append(b.unusual, i)
		}
	}
}

// readSnapshots reads the identities of tasks together with their results.
func (b *resultBatch) readSnapshots(ctx context.Context, s *coordinator.Session, indexes []int) error {
	snapshots, err := taskstore.LoadEach(ctx, s, b.ids(indexes), taskstore.Parts{Attempts: 1})
	if err != nil {
		return err
	}
	session := weak.Make(s)
	for k, i := range indexes {
		h, t := b.handles[i], &snapshots[k]
		known, found := h.identity.Load(), identityOf(session, t)
		if t.Place == taskstore.Gone || t.Denied != nil || known != nil && known.contradicts(found) {
			b.unusual = append(b.unusual, i)
			continue
		}
		h.identity.Store(&found)
		b.onSpec(i, &t.Spec, t.Submitted)
		b.setResult(i, t)
	}
	return nil
}

func (b *resultBatch) ids(indexes []int) []task.ID {
	ids := make([]task.ID, len(indexes))
	for k, i := range indexes {
		ids[k] = b.handles[i].id
	}
	return ids
}

func (b *resultBatch) setResult(i int, t *taskstore.Snapshot) {
	if t.IsFinished() {
		b.results[i] = ResultOrError{Result: resultOf(*t)}
	} else {
		b.results[i] = ResultOrError{Err: ErrNotEnded}
	}
}
