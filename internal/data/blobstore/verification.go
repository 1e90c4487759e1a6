package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A Fault is a missing or damaged blob, together with one task or schedule that refers to it.
type Fault struct {
	Reference
	Problem string `json:"problem" doc:"One of missing, damaged and pending. A pending blob waits on its worker for the upload."`

	// Label is the content for display. It names an array element by its number instead of its position.
	Label string `json:"label,omitempty"`
}

// The values of [Fault].Problem.
const (
	problemMissing = "missing"
	problemDamaged = "damaged"
	ProblemPending = "pending"
)

// Verified counts the blobs that [Client.Verify] has checked.
type Verified struct {
	Blobs int64 `json:"blobs"` // the number of checked blobs
	Bytes int64 `json:"bytes"` // the total size of the checked blobs
}

// Verify reads every blob that a task or schedule refers to, and returns the faults, ordered by
// task. An error means that the check is incomplete. Verify changes nothing.
func (c *Client) Verify(ctx context.Context) ([]Fault, Verified, error) {
	if _, err := c.Require(ctx); err != nil {
		return nil, Verified{}, err
	}
	v := &verification{store: c.Store(ClientPatience), checks: map[checkKey]func() ([]Fault, error){}, recorded: map[string]positionSet{}}
	if _, err := v.store.Has(ctx, blob.Key(inputsDir, blob.Sum(nil))); err != nil { // even if nothing refers to the store
		return nil, Verified{}, err
	}
	roots, err := c.readReferences(ctx)
	if err != nil {
		return nil, Verified{}, err
	}
	if v.spooling, err = c.spoolingWorkers(ctx); err != nil {
		return nil, Verified{}, err
	}
	if err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		v.isFailing, err = IsRecovering(ctx, s, 0)
		return err
	}); err != nil {
		return nil, Verified{}, err
	}
	faults, err := v.checkAll(ctx, roots)
	if err == nil {
		faults, err = v.addIncompleteArrays(ctx, faults, roots)
	}
	if err != nil || len(faults) == 0 {
		return nil, v.total, err
	}
	// A collection may have deleted the blobs of a task that was removed during the check.
	if roots, err = c.readReferences(ctx); err != nil {
		return nil, v.total, err
	}
	remaining, shapes := map[Referrer]bool{}, map[Referrer]*task.Array{}
	for _, r := range roots {
		remaining[r.Referrer], shapes[r.Referrer] = true, cmp.Or(r.shape, shapes[r.Referrer])
	}
	for i, f := range faults {
		faults[i].Label = contentLabel(f.Content, shapes[f.Referrer])
	}
	faults = slices.DeleteFunc(faults, func(f Fault) bool { return !remaining[f.Referrer] })
	slices.SortFunc(faults, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.Task, b.Task), cmp.Compare(a.Schedule, b.Schedule), cmp.Compare(a.Content, b.Content), cmp.Compare(a.Key, b.Key))
	})
	return slices.Compact(faults), v.total, nil
}

// contentLabel returns the value of [Fault].Label. The shape is nil unless the task is an array that has a spec.
func contentLabel(content string, shape *task.Array) string {
	var position int
	if _, err := fmt.Sscanf(content, "element at position %d:", &position); err != nil || shape == nil {
		return content
	}
	_, blobName, _ := strings.Cut(content, ":")
	return fmt.Sprintf("element %d:%s", shape.Number(position), blobName)
}

// A verification is the state of one call of [Client.Verify].
type verification struct {
	store     blob.Store
	spooling  map[string]bool // the names of the workers that have pending uploads
	isFailing bool            // the store refuses uploads, so the masters may also have some

	mu       sync.Mutex                           // protects the fields below
	checks   map[checkKey]func() ([]Fault, error) // each function runs once, however many tasks share its blob
	total    Verified
	recorded map[string]positionSet // the elements that have a record, by namespace
}

// A positionSet is a sparse bitmap of an array's positions.
type positionSet map[int]uint64

func (p positionSet) add(position int) { p[position>>6] |= 1 << (position & 63) }

func (p positionSet) len() (n int) {
	for _, word := range p {
		n += bits.OnesCount64(word)
	}
	return n
}

type checkKey struct {
	key  string
	kind blobKind
}

// checkAll checks the given blobs, and all blobs that they refer to.
func (v *verification) checkAll(ctx context.Context, references []typedReference) ([]Fault, error) {
	const limit = Concurrency / 2 // the calls are nested
	faults, err := async.Map(ctx, limit, references, func(_ context.Context, r typedReference) (own []Fault, _ error) {
		found, err := v.checkOnce(ctx, checkKey{r.Key, r.kind})
		for _, f := range found {
			f.Referrer, f.Content = r.Referrer, strings.TrimSpace(r.Content+" "+f.Content)
			if f.Problem == problemMissing && (v.spooling[r.spooledOn] || v.isFailing && r.spooledOn != "") {
				f.Problem = ProblemPending
			}
			own = append(own, f)
		}
		return own, err
	})
	return slices.Concat(faults...), errorOr(ctx, err)
}

func (v *verification) checkOnce(ctx context.Context, k checkKey) ([]Fault, error) {
	v.mu.Lock()
	check := v.checks[k]
	if check == nil {
		check = sync.OnceValues(func() ([]Fault, error) { return v.check(ctx, k) })
		v.checks[k] = check
		if k.kind != elementsKind {
			v.total.Blobs++
			v.total.Bytes += blob.RefOf(k.key).Size()
		}
	}
	v.mu.Unlock()
	return check()
}

func (v *verification) check(ctx context.Context, k checkKey) ([]Fault, error) {
	children, err := v.read(ctx, k)
	if errors.Is(err, blob.ErrMismatch) { // the damage may have occurred in transit
		children, err = v.read(ctx, k)
	}
	switch {
	case errors.Is(err, blob.ErrNotFound):
		return []Fault{{Reference: Reference{Key: k.key}, Problem: problemMissing}}, nil
	case errors.Is(err, blob.ErrMismatch), errors.Is(err, blob.ErrMalformed):
		return []Fault{{Reference: Reference{Key: k.key}, Problem: problemDamaged}}, nil
	case err != nil:
		return nil, err
	}
	return v.checkAll(ctx, children)
}

// read downloads a blob, and returns the blobs that it refers to.
func (v *verification) read(ctx context.Context, k checkKey) (references, error) {
	var children references
	switch k.kind {
	case manifestKind:
		m, err := v.store.ReadManifest(ctx, k.key)
		for _, e := range m {
			children.add(Referrer{}, string(e.Path), blob.Key(path.Dir(k.key), e.Blob), plainKind)
		}
		return children, err
	case elementsKind:
		return v.listSegments(ctx, k.key)
	case segmentKind:
		segment, err := readSegment(ctx, v.store, k.key)
		v.notePositions(artifactNamespace(k.key), segment)
		for _, e := range segment.Elements {
			e.Worker, e.Artifacts.Namespace = segment.Worker, artifactNamespace(k.key)
			children.addArtifacts(Referrer{}, fmt.Sprintf("at position %d: ", e.Position), e.Attempt)
		}
		return children, err
	}
	r, err := v.store.Open(ctx, k.key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	return nil, err
}

// listSegments returns the segments in a directory, including truncated segments.
func (v *verification) listSegments(ctx context.Context, dir string) (segments references, err error) {
	err = v.store.Walk(ctx, dir, func(o blob.Object) { segments.add(Referrer{}, "", o.Key, segmentKind) })
	return segments, err
}

func (v *verification) notePositions(namespace string, s Segment) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.recorded[namespace] == nil {
		v.recorded[namespace] = positionSet{}
	}
	for _, e := range s.Elements {
		v.recorded[namespace].add(e.Position)
	}
	for _, e := range s.Silent {
		v.recorded[namespace].add(int(e[0]))
	}
}

// addIncompleteArrays adds a fault for each finished array that has too few element records. No znode
// names a segment, so only this count reveals a lost segment.
func (v *verification) addIncompleteArrays(ctx context.Context, faults []Fault, roots references) ([]Fault, error) {
	awaitUploads := sync.OnceFunc(func() { _ = async.Sleep(ctx, time.Second) }) // records of silent elements follow their report
	for _, r := range roots {
		lacking := func() int { return r.elements - v.recorded[artifactNamespace(r.Key)].len() }
		if r.elements == 0 || lacking() <= 0 {
			continue
		}
		awaitUploads()
		if _, err := v.check(ctx, checkKey{r.Key, r.kind}); err != nil {
			return nil, err
		}
		if n := lacking(); n > 0 {
			content := fmt.Sprintf("%d of %d element records", n, r.elements)
			f := Fault{Reference: Reference{r.Referrer, content, r.Key}, Problem: problemMissing}
			if len(v.spooling) > 0 {
				f.Problem = ProblemPending
			}
			faults = append(faults, f)
		}
	}
	return faults, nil
}
