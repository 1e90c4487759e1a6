package submit

import (
	"context"
	"iter"
	"time"

	"github.com/mwqueue/mw/internal/client/create"
	"github.com/mwqueue/mw/internal/client/repair"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A repairClient implements [repair.Client]. Its methods are documented there.
type repairClient struct{ *Client }

// repairRef returns the zero Ref for a nil handle.
func repairRef(h *Handle) repair.Ref {
	if h == nil {
		return repair.Ref{}
	}
	return repair.Ref{ID: h.id, Joined: h.joined, Handle: h}
}

// repairedHandle is the inverse of repairRef.
func repairedHandle(ref repair.Ref) *Handle {
	h, _ := ref.Handle.(*Handle)
	return h
}

func (c repairClient) Task(ctx context.Context, id task.ID) (Task, error) {
	t, _, err := c.Client.Task(ctx, id)
	return t, err
}

func (c repairClient) All(ctx context.Context, name, owner string) iter.Seq2[Task, error] {
	return c.Client.All(ctx, Query{Name: name, Owner: owner, NoControl: true, Brief: true})
}

func (c repairClient) Array(ctx context.Context, id task.ID) (*repair.Array, error) {
	a, err := c.Client.Array(ctx, id)
	if err != nil {
		return nil, err
	}
	return &repair.Array{ID: id, Spec: a.Spec, ElementReader: elementReader{a}}, nil
}

// listStallLimit is how long a retry waits for a blob store that does not respond. The master then compares the lists.
const listStallLimit = 5 * time.Second

func (c repairClient) LoadResult(ctx context.Context, a task.Attempt) (task.Attempt, error) {
	return blobstore.LoadResult(ctx, c.blobs.PromptStore(listStallLimit), a)
}

func (c repairClient) KeyHolder(ctx context.Context, key string) (Task, error) {
	return c.keyHolder(ctx, key)
}

func (c repairClient) Schedule(ctx context.Context, name string) (task.Schedule, error) {
	s, err := c.Client.Schedule(ctx, name)
	return s.Schedule, err
}

func (c repairClient) Create(ctx context.Context, spec task.Spec, e create.Elements, guards []create.Guard) (repair.Ref, error) {
	if spec.Array == nil {
		h, err := c.submitInGeneration(ctx, spec, nil, guards...)
		return repairRef(h), err
	}
	a, err := c.submitArray(ctx, spec, Elements(e), guards...)
	if a == nil {
		return repair.Ref{}, err
	}
	return repairRef(a.Handle), err
}

func (c repairClient) CreateMany(ctx context.Context, specs []task.Spec) ([]repair.Ref, error) {
	handles, err := c.SubmitMany(ctx, specs)
	refs := make([]repair.Ref, len(handles))
	for i, h := range handles {
		refs[i] = repairRef(h)
	}
	return refs, err
}

func (c repairClient) CreateWorkflow(ctx context.Context, spec task.Spec, reused []task.ID, guards []create.Guard) (repair.Ref, error) {
	h, _, err := c.submitWorkflow(ctx, spec, reused, guards...)
	return repairRef(h), err
}

func (c repairClient) Shrink(ctx context.Context, spec task.Spec) (task.Spec, error) {
	return c.shrink(ctx, spec)
}

func (c repairClient) SealKey(ctx context.Context) (seal.Key, error) { return c.ensureSealKey(ctx) }

func (c repairClient) RenewSeal(ctx context.Context, retry, original task.Spec) (task.Spec, error) {
	return c.renewSeal(ctx, retry, original)
}

// An elementReader implements [repair.ElementReader].
type elementReader struct{ *Array }

func (a elementReader) Again(ctx context.Context, some []array.Range) (task.Array, create.Elements, error) {
	shape, e, err := a.Array.Again(ctx, some)
	return shape, create.Elements(e), err
}

func (a elementReader) StoredValues(ctx context.Context) ([][]byte, error) {
	return a.storedValues(ctx)
}
