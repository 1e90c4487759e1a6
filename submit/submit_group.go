package submit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// A Member is one task of an atomic group submit; see [Client.SubmitTogether].
type Member struct {
	Name string    // unique within the group; used to derive the idempotency key
	Spec task.Spec // Spec.After may refer only to existing tasks; use the After field below for other members

	// After lists the member's dependencies on other members.
	After []MemberAfter

	// Elements holds the element data if the member is an array.
	Elements Elements
}

// A MemberAfter is a dependency on another member, identified by its index.
type MemberAfter struct {
	Member int
	If     task.Ending // the required outcome; defaults to [task.IfDone]
}

// groupStartTimeout is how long a partly submitted group is held before it expires.
const groupStartTimeout = 24 * time.Hour

// ErrNotStarted reports that an earlier group submit with the same key was cancelled, or remained
// incomplete for a day. None of its tasks has run or will run.
var ErrNotStarted = errors.New("submit: an earlier submit with this idempotency key was cancelled or left incomplete, so none of its tasks ran")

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
	levels, err := dependencyLevels(members)
	if err != nil {
		return nil, err
	}
	t := &groupSubmit{c: c, key: key, members: members, handles: make([]*Handle, len(members))}
	if err := t.findExisting(ctx); err != nil {
		return nil, err
	}
	if len(members) == 1 && key == "" {
		return t.handles, t.submit(ctx, levels[0])
	}
	request := task.Spec{Control: task.ControlStart, Held: true, Expire: task.Duration(groupStartTimeout), Key: key}
	if key != "" {
		if request.Payload, err = digestMembers(members); err != nil {
			return nil, err
		}
	}
	if t.start, err = t.submitStart(ctx, request); err != nil {
		return nil, err
	}
	r, err := t.start.Result(ctx)
	if err == nil && r.Status != task.StatusDone {
		return nil, fmt.Errorf("%w: the request to start them, %s, ended in the state %q", ErrNotStarted, t.start.id, r.Status)
	}
	isReleased := err == nil
	for _, level := range levels {
		if err := t.submit(ctx, level); err != nil {
			return nil, t.rollBack(ctx, err)
		}
	}
	if !isReleased {
		if err := t.release(ctx); err != nil {
			return nil, t.rollBack(ctx, err)
		}
	}
	return t.handles, nil
}

// submitStart creates the task that holds the group: its start request, or its workflow.
func (t *groupSubmit) submitStart(ctx context.Context, request task.Spec) (*Handle, error) {
	var keyForms, missing []task.Spec
	if t.workflow != nil && request.Key != "" {
		for _, form := range digestedForms(*t.workflow) {
			stored, err := withoutPlan(form)
			if err != nil {
				return nil, err
			}
			keyForms = append(keyForms, t.c.owned(ctx, stored))
		}
	}
	for i, m := range t.members {
		if t.handles[i] == nil {
			missing = append(missing, t.c.owned(ctx, m.Spec))
		}
	}
	request = t.c.owned(ctx, request)
	if err := validate(request); err != nil {
		return nil, fmt.Errorf("submit: %w", err)
	}
	h, err := t.c.creator.createStart(ctx, request, keyForms, missing, t.options)
	return resolveUnknown(ctx, h, err)
}

// release lets the group's tasks start. If ctx is done in the meantime, it still tries to determine
// whether the release was submitted.
func (t *groupSubmit) release(ctx context.Context) error {
	h, err := t.c.SubmitOne(ctx, task.Spec{Control: task.ControlRelease, Task: t.start.id}, Options{generation: t.start.gen.Load()})
	_, err = resolveUnknown(ctx, h, err)
	return err
}

// A groupSubmit holds the state of one SubmitTogether call.
type groupSubmit struct {
	c       *Client
	key     string
	members []Member
	start   *Handle   // the [task.ControlStart] request that holds the group; nil for a single member without a key
	handles []*Handle // one per member; nil until the member's task exists

	workflow    *task.Spec // set if the group is a workflow, which then takes the place of the start request
	options     Options    // apply to the workflow, but not to its steps
	stepOptions Options
}

// rollBack handles a failed submit by cancelling the group's start request, which discards all
// submitted members. A group with an idempotency key is left in place, because a repeated call can
// complete it.
func (t *groupSubmit) rollBack(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = fmt.Errorf("submit: %w", context.Cause(ctx))
	}
	if t.key != "" || errors.Is(err, errAbandoned) {
		return err
	}
	return t.start.rollBack(ctx, err)
}

// dependencyLevels validates the members and sorts them topologically. The members of each level
// depend only on members of earlier levels.
func dependencyLevels(members []Member) (levels [][]int, err error) {
	if len(members) == 0 {
		return nil, errors.New("submit: no tasks")
	}
	graph := task.Workflow{Plan: make([]task.Step, len(members))}
	for i, m := range members {
		if err := m.Spec.Validate(); err != nil {
			return nil, fmt.Errorf("submit: %s: %w", m.Name, err)
		}
		if n := len(m.Spec.After) + len(m.After); n > task.MaxAfter {
			return nil, fmt.Errorf("submit: %s has %d dependencies, but at most %d are allowed", m.Name, n, task.MaxAfter)
		}
		for _, a := range m.After {
			graph.Plan[i].After = append(graph.Plan[i].After, task.StepAfter{Step: a.Member})
		}
	}
	if levels, err = graph.Levels(); err != nil {
		return nil, errors.New("submit: the tasks have a dependency cycle")
	}
	return levels, nil
}

// digestMembers returns a hash that distinguishes these members from a different group with the
// same key.
func digestMembers(members []Member) (json.RawMessage, error) {
	sum := sha256.New()
	for _, m := range members {
		elements, err := DigestElements(m.Elements)
		if err != nil {
			return nil, fmt.Errorf("submit: %s: %w", m.Name, err)
		}
		fmt.Fprintf(sum, "%q %s %v %s\n", m.Name, workflow.AsWritten(m.Spec).WithoutFileMetadata().Encode(), m.After, elements)
	}
	return json.Marshal(hex.EncodeToString(sum.Sum(nil)[:16]))
}

// findExisting finds the members that already exist under their own idempotency keys.
func (t *groupSubmit) findExisting(ctx context.Context) error {
	for i, m := range t.members {
		if m.Spec.Key == "" {
			continue
		}
		old, err := t.c.stepKeyHolder(ctx, m.Spec.Key)
		if err != nil {
			return err
		}
		freeAt, isFreed := old.Spec.KeyFree(old.Ended)
		switch {
		case old.ID == "" || isFreed && !old.Ended.IsZero() && !time.Now().Before(freeAt): // the key is unused or expired
		case old.SpecGone || m.Spec.Unique && old.Ended.IsZero() || m.matches(old.Spec):
			t.handles[i] = t.c.JoinedHandle(old.ID)
		default:
			return &KeyUsedError{Key: m.Spec.Key, Task: old.ID}
		}
	}
	return nil
}

// matches reports whether an existing task with the member's idempotency key does the same work.
func (m Member) matches(old task.Spec) bool {
	m.Spec.Step = m.Name
	return slices.ContainsFunc(append(workflow.KeyForms(m.Spec), m.Spec), func(s task.Spec) bool {
		return equalExceptDependencies(old, s) ||
			old.Source(task.EachItem) != "" && workflow.TrimItem(&s) && equalExceptDependencies(old, s)
	})
}

// equalExceptDependencies reports whether two specs are equal apart from their dependencies and
// derived fields.
func equalExceptDependencies(a, b task.Spec) bool {
	for _, s := range []*task.Spec{&a, &b} {
		if s.StepOf, s.Step = "", ""; s.Source(task.EachItem) != "" {
			s.Array = nil
		}
		s.After, s.HeldWith, s.Requires, s.Owner, s.Key = nil, "", nil, "", caller.UnscopedKey(s.Key)
		*s = seal.Remove(*s).WithoutFileMetadata()
		s.Parent, s.Depth, s.DirID, s.Behind, s.BehindOlder = "", 0, "", "", false
		s.Labels = records.WithoutTrace(s.Labels)
		s.Teardown = nil // A step from version 1.2.0 has none.
		if s.Version >= 2 {
			s.ScheduledAt, s.IfMet = time.Time{}, false
		}
		if s.DelayAfter > 0 {
			s.At = time.Time{}
		}
		if s.Array != nil {
			shape := *s.Array
			shape.Digest, shape.Chosen = "", false
			s.Array = &shape
		}
	}
	return string(a.Encode()) == string(b.Encode())
}

// submit submits the members of one level from dependencyLevels. Their dependencies must already
// exist.
func (t *groupSubmit) submit(ctx context.Context, level []int) error {
	var many []int
	var specs []task.Spec
	var g errgroup.Group
	// Serialized transactions would invalidate each other if they ran concurrently.
	g.SetLimit(batchesInFlight)
	if t.key != "" {
		g.SetLimit(1)
	}
	for _, i := range level {
		if t.handles[i] != nil {
			continue
		}
		m, spec := t.members[i], t.spec(i)
		switch {
		case spec.Array != nil:
			g.Go(func() error {
				a, err := t.c.SubmitArrayWith(ctx, spec, m.Elements, t.stepOptions)
				if err == nil {
					t.handles[i] = a.Handle
				}
				return err
			})
		// A member with its own key is submitted separately, because it may exist while the other
		// members do not.
		case m.Spec.Key != "":
			g.Go(func() (err error) {
				t.handles[i], err = t.c.SubmitOne(ctx, spec, t.stepOptions)
				return err
			})
		default:
			many, specs = append(many, i), append(specs, spec)
		}
	}
	if err := g.Wait(); err != nil || len(specs) == 0 {
		return err
	}
	handles, err := t.c.submit(ctx, specs, t.stepOptions)
	for k, h := range handles {
		t.handles[many[k]] = h
	}
	return err
}

// spec returns the spec of member i, with its dependencies resolved to task IDs.
func (t *groupSubmit) spec(i int) task.Spec {
	m := t.members[i]
	spec := m.Spec
	spec.After = spec.After[:len(spec.After):len(spec.After)]
	for _, a := range m.After {
		spec.After = append(spec.After, task.After{Task: t.handles[a.Member].id, If: a.If})
	}
	if t.start != nil {
		spec.HeldWith = t.start.id
	}
	if w := t.workflow; w != nil {
		spec = workflow.StepSpec(t.start.id, *w, w.Workflow.Plan[i], func(step int) task.ID { return t.handles[step].id })
	}
	if spec.Key == "" && t.key != "" {
		spec.Key = t.key + "/" + m.Name
	}
	return spec
}
