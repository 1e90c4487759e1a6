package ops

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// concurrentSubmits is the number of children that [ChildSubmitter.SubmitMany] looks up concurrently.
const concurrentSubmits = 32

// A ChildSubmitter submits the children of a running task, so that the task finds them after a crash or a snooze.
// R is the type with which a client refers to a task.
//
// A child without an idempotency key gets a key from the parent and its generation. If that key matches an
// unsuccessful child of an earlier attempt, the child is submitted again, unless it must run at most once.
type ChildSubmitter[R any] struct {
	Parent parent.Parent // If nil, the methods only call the submit function.

	// NoReuse makes every attempt create new children. They still name their parent.
	NoReuse bool

	// Durable is true in a durable function or a step, whose children outlast a failure of the task.
	Durable bool

	// StepFailures is the number of the running step's failed tries. Each failure leads to new children.
	StepFailures int

	// Direct is true for a client without a token.
	Direct bool

	// Original, if set, holds the specs as they were before hooks added a trace. That trace does not identify a child.
	Original []task.Spec

	// Joined returns the task to which a submit's result refers, and whether it existed before.
	Joined func(R) (task.ID, bool)

	// Failed reports whether a task has finished without success, counting its retries.
	Failed func(context.Context, task.ID) (bool, error)

	// Find returns the task with an idempotency key.
	Find func(context.Context, string) (task.ID, error)

	// Journal, if set, lists the accepted messages of a legacy journal, whose recipients may have been deleted.
	Journal *journal.Run
}

// errUnverifiedChild refuses a child that would get the shared secrets instead of its owner's private secrets.
var errUnverifiedChild = InvalidError("this task has a verified owner but submits without a token, so its child cannot get " +
	`the owner's private secrets; serve the API to this worker with "mw master --api-listen" and submit the parent again, ` +
	"or submit an independent task, which gets the shared secrets")

// Submit submits one task, array or workflow with the given function. For an array, e holds its elements.
func (c ChildSubmitter[R]) Submit(ctx context.Context, spec task.Spec, e submit.Elements, create func(task.Spec) (R, error)) (ref R, err error) {
	if c.Parent == nil {
		return create(spec)
	}
	specs, a, err := c.adopt(ctx, []task.Spec{spec}, e)
	if err != nil {
		return ref, err
	}
	if spec.Key != "" || a.First {
		return create(specs[0])
	}
	return c.findOrCreate(ctx, specs[0], a.Woken, create)
}

// SubmitMany is like Submit, for independent tasks. It returns one entry per spec, even after an error.
func (c ChildSubmitter[R]) SubmitMany(ctx context.Context, specs []task.Spec, createAll func([]task.Spec) ([]R, error), create func(task.Spec) (R, error)) ([]R, error) {
	if c.Parent == nil {
		return createAll(specs)
	}
	refs := make([]R, len(specs))
	adopted, a, err := c.adopt(ctx, specs, submit.Elements{})
	if err != nil {
		return refs, err
	}
	if a.First || slices.ContainsFunc(specs, func(s task.Spec) bool { return s.Key != "" }) {
		return createAll(adopted)
	}
	// A batch must match an earlier batch entirely, but an earlier attempt may have stopped anywhere.
	g, creating := errgroup.WithContext(ctx)
	g.SetLimit(concurrentSubmits)
	if slices.ContainsFunc(specs, func(s task.Spec) bool { return s.OrderKey != "" }) {
		g.SetLimit(1)
	}
	for i := 0; i < len(adopted) && creating.Err() == nil; i++ {
		g.Go(func() (err error) {
			refs[i], err = c.findOrCreate(ctx, adopted[i], a.Woken, create)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return refs, err
	}
	return refs, context.Cause(ctx)
}

// adopt returns copies of the specs that name their parent. If no spec has a key, each gets a key.
func (c ChildSubmitter[R]) adopt(ctx context.Context, specs []task.Spec, e submit.Elements) (adopted []task.Spec, a parent.Adoption, err error) {
	var digests []string
	if !c.NoReuse && !slices.ContainsFunc(specs, func(s task.Spec) bool { return s.Key != "" }) {
		elements := sha256.New()
		for _, block := range e.Values {
			fmt.Fprintf(elements, "%d:%s", len(block), block)
		}
		fmt.Fprint(elements, e.Chosen)
		suffix := fmt.Sprintf("%x", elements.Sum(nil)[:16])
		if c.StepFailures > 0 {
			suffix += fmt.Sprintf("/%d", c.StepFailures)
		}
		for i, spec := range specs {
			if c.Original != nil {
				spec.Labels = records.WithTraceOf(spec.Labels, c.Original[i].Labels)
			}
			if forms := workflow.KeyForms(spec); len(forms) > 0 {
				spec = forms[0]
			}
			digests = append(digests, task.DigestSpec(spec.Encode())+suffix)
		}
	}
	a, err = c.Parent.Adopt(ctx, digests)
	if err != nil {
		return nil, a, fmt.Errorf("ask the worker for the keys of this task's children: %w", err)
	}
	if a.Sealed && c.Direct && slices.ContainsFunc(specs, usesSecrets) {
		return nil, a, errUnverifiedChild
	}
	if a.Generation > 0 && !c.Durable {
		for i, key := range a.Keys {
			a.Keys[i] = uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%s/%d", key, a.Generation)).String()
		}
	}
	adopted = slices.Clone(specs)
	for i := range adopted {
		if adopted[i].Parent, adopted[i].Depth = a.Parent, a.Depth; len(a.Keys) == len(specs) {
			adopted[i].Key = a.Keys[i]
		}
	}
	a.First = a.First || c.NoReuse
	return adopted, a, nil
}

// findOrCreate follows a child's series of keys until a key is unused, or matches a child that has not failed.
// A woken parent has already acted on the last child of the series, so it gets that child in any state.
func (c ChildSubmitter[R]) findOrCreate(ctx context.Context, spec task.Spec, isWoken bool, create func(task.Spec) (R, error)) (R, error) {
	for ; ; spec.Key = nextKey(spec.Key) {
		ref, err := create(spec)
		if errors.Is(err, submit.ErrNotStarted) { // An earlier attempt left a workflow incomplete.
			continue
		}
		if err != nil {
			return ref, err
		}
		id, joined := c.Joined(ref)
		if !joined {
			return ref, nil
		}
		blocksKey := spec.OrderKey != "" && !spec.OrderContinue // A new child would wait behind the failed child.
		if !runsAtMostOnce(spec) && !blocksKey {
			if replaced, err := c.isReplaced(ctx, id, spec.Key, isWoken); err != nil {
				return ref, err
			} else if replaced {
				continue
			}
		}
		return ref, nil
	}
}

func nextKey(key string) string { return uuid.NewSHA1(uuid.Nil, []byte(key)).String() }

// isReplaced reports whether the series continues after a child.
func (c ChildSubmitter[R]) isReplaced(ctx context.Context, id task.ID, key string, isWoken bool) (bool, error) {
	failed, err := c.Failed(ctx, id)
	if err == nil && failed && isWoken {
		if _, err = c.Find(ctx, nextKey(key)); errors.Is(err, submit.ErrNoTask) {
			return false, nil
		}
	}
	return failed, err
}

func runsAtMostOnce(spec task.Spec) bool {
	return spec.AtMostOnce || spec.Workflow != nil && slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return s.Spec.AtMostOnce })
}

// usesSecrets reports whether a task, or one of its hooks or steps, has secrets.
func usesSecrets(spec task.Spec) bool {
	for _, hook := range []*task.Spec{spec.OnSuccess, spec.OnFailure} {
		if hook != nil && usesSecrets(*hook) {
			return true
		}
	}
	inStep := func(s task.Step) bool { return usesSecrets(s.Spec) }
	return len(spec.Secrets) > 0 || spec.Workflow != nil && slices.ContainsFunc(spec.Workflow.Plan, inStep)
}

// Send sends a message. A message without an idempotency key gets a key from the parent, in which
// the generation has no part: a retry does not repeat the message.
func (c ChildSubmitter[R]) Send(ctx context.Context, q Journals, to task.ID, m durable.Message) error {
	if c.Parent != nil && !c.NoReuse && m.Key == "" {
		a, err := c.Parent.Adopt(ctx, []string{journal.Hash(fmt.Sprintf("%s\n%s\n%s", to, m.Topic, m.Value))})
		if err != nil {
			return fmt.Errorf("ask the worker for the message's key: %w", err)
		}
		if len(a.Keys) > 0 {
			m.Key = a.Keys[0]
		}
	}
	err := q.Send(ctx, to, m)
	if c.Journal != nil && errors.Is(err, submit.ErrNoTask) &&
		c.Journal.WasSent(journal.Hash(fmt.Sprintf("%s\n%s\n%s\n%s", to, m.Topic, m.Key, m.Value))) {
		return nil
	}
	return err
}

// CheckWait returns an error if a task, or a step of a workflow, cannot start while p holds its order key. It makes no
// request if p is nil or has no order key.
func CheckWait(ctx context.Context, p parent.Parent, q Queue, id task.ID) error {
	if p == nil {
		return nil
	}
	self, _ := p.Adopt(ctx, nil) // Without digests, it fails only after the attempt has ended.
	if self.OrderKey == "" {
		return nil
	}
	tasks, err := q.Lookup(ctx, []task.ID{id})
	if len(tasks) == 1 && tasks[0].Ended.IsZero() && tasks[0].Spec.Workflow != nil {
		var steps []Step
		steps, err = q.Steps(ctx, id)
		for _, s := range steps {
			tasks = append(tasks, s.Task)
		}
	}
	for _, t := range tasks {
		if t.Ended.IsZero() && t.Owner == self.Owner && t.Spec.OrderKey == self.OrderKey {
			return fmt.Errorf("this task holds the order key %q, so waiting for %s with that key would deadlock; "+
				"do not wait, or use another key", self.OrderKey, t.ID)
		}
	}
	return err
}
