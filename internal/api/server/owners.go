package server

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// specRules holds the JSON name and the traits of each field of [task.Spec], by index. A settable field that
// refers to another task or to stored data needs a check in [call.admitSpec].
var specRules = sync.OnceValue(func() []option.Field {
	t := reflect.TypeFor[task.Spec]()
	rules := make([]option.Field, t.NumField())
	for _, rule := range option.Fields() {
		field, _ := t.FieldByName(rule.Name)
		rule.Name, _, _ = strings.Cut(field.Tag.Get("json"), ",")
		rules[field.Index[0]] = rule
	}
	return rules
})

// admitSpec returns an error unless the caller may submit the spec. A task receives the results of
// its dependencies, so a user's task may depend only on that user's tasks. It also applies [call.verifyParent].
func (c *call) admitSpec(ctx context.Context, spec *task.Spec) error {
	if err := cmp.Or(spec.Validate(), fieldsize.Check(spec)); err != nil { // A batch is refused before any of its tasks exists.
		return invalid(err)
	}
	if err := c.permitsSpec(*spec); err != nil {
		return err
	}
	if spec.Workflow != nil {
		if err := c.admitSteps(ctx, spec.Workflow); err != nil {
			return err
		}
	}
	return c.admitFields(ctx, spec)
}

// admitFields implements admitSpec for a spec that has been validated.
func (c *call) admitFields(ctx context.Context, spec *task.Spec) error {
	v := reflect.ValueOf(spec).Elem()
	for i, rule := range specRules() {
		if rule.Is(option.Managed) && !v.Field(i).IsZero() {
			return invalidf("the field %q of a spec cannot be set through the API", rule.Name)
		}
	}
	if err := cmp.Or(checkPayloadSize(spec.Payload), admitInputs(ctx, *spec), c.verifyParent(ctx, spec), c.permitsDebounce(ctx, *spec)); err != nil {
		return err
	}
	c.pinHookQueue(spec)
	for _, hook := range []*task.Spec{spec.OnSuccess, spec.OnFailure} {
		if hook != nil {
			if err := c.admitFields(ctx, hook); err != nil {
				return err
			}
		}
	}
	if len(spec.After) > 0 {
		if err := c.catchUp(ctx); err != nil {
			return err
		}
	}
	ids := make([]task.ID, len(spec.After))
	for i, a := range spec.After {
		ids[i] = a.Task
	}
	return c.checkOwner(ctx, ids...)
}

// checkOwner returns an error unless the caller may read and change all of the given tasks.
func (c *call) checkOwner(ctx context.Context, ids ...task.ID) error {
	return c.checkTasks(ctx, ids, c.checkOwned)
}

// checkTasks returns the first refusal of [call.permittedTasks].
func (c *call) checkTasks(ctx context.Context, ids []task.ID, check func(*submit.Task) error) error {
	var first error
	_, err := c.permittedTasks(ctx, ids, check, func(_ task.ID, err error) {
		first = cmp.Or(first, err)
	})
	return cmp.Or(err, first)
}

// ownTasks returns the tasks that the caller may read and change, in the given order. It passes each
// other task to the refuse function.
func (c *call) ownTasks(ctx context.Context, ids []task.ID, refuse func(task.ID, error)) ([]task.ID, error) {
	return c.permittedTasks(ctx, ids, c.checkOwned, refuse)
}

// ownerBatch is the number of specs that permittedTasks holds in memory.
const ownerBatch = 200

// permittedTasks returns the tasks that pass a check, and passes each other task to the refuse function. For an
// administrator, it returns all tasks.
func (c *call) permittedTasks(
	ctx context.Context, ids []task.ID, check func(*submit.Task) error, refuse func(task.ID, error),
) (permitted []task.ID, err error) {
	if c.caller.Role == auth.Admin {
		return ids, nil
	}
	for batch := range slices.Chunk(ids, ownerBatch) {
		tasks, err := c.queue.Specs(ctx, uniqueIDs(batch))
		if err != nil {
			return nil, err
		}
		byID := make(map[task.ID]*submit.Task, len(tasks))
		for i, t := range tasks {
			byID[t.ID] = &tasks[i]
		}
		for _, id := range batch {
			if t := byID[id]; t == nil {
				refuse(id, fmt.Errorf("%s: %w", id, submit.ErrNoTask))
			} else if err := check(t); err != nil {
				refuse(id, err)
			} else {
				permitted = append(permitted, id)
			}
		}
	}
	return permitted, nil
}

// checkOwned returns an error unless a task belongs to the caller.
func (c *call) checkOwned(t *submit.Task) error {
	switch {
	case !c.caller.Owns(t.Spec.Owner):
		return c.notOwner(string(t.ID), t.Spec.Owner)
	case !c.grant.OwnsTask(t.Spec.Owner, t.Submitted, seal.OriginOf(t.ID, &t.Spec)):
		return fmt.Errorf("%w: %s belongs to a removed owner who was also named %s, so this operation requires the role admin",
			api.ErrForbidden, t.ID, t.Spec.Owner)
	}
	return nil
}

func (c *call) notOwner(what, owner string) error {
	if owner == "" {
		return fmt.Errorf("%w: %s has no owner, so this operation requires the role admin", api.ErrForbidden, what)
	}
	return fmt.Errorf("%w: %s belongs to %s, not to %s", api.ErrForbidden, what, owner, c.caller.Owner)
}

// mayRead reports whether the caller may read the command line, arguments, output, errors and results of a task.
func (c *call) mayRead(owner string, submitted time.Time, origin seal.Origin) bool {
	return c.caller.Role.Includes(auth.User) && c.grant.OwnsTask(owner, submitted, origin) ||
		c.grant.ViewsTask(owner, submitted, origin)
}

// mayReadSpec is like mayRead, given the task's spec.
func (c *call) mayReadSpec(id task.ID, spec *task.Spec, submitted time.Time) bool {
	return c.mayRead(spec.Owner, submitted, seal.OriginOf(id, spec))
}

// isOwner reports whether the caller has all rights of the present owner with the given name.
func (c *call) isOwner(owner string) bool {
	return c.caller.Role.Includes(auth.User) && c.caller.Owns(owner)
}

// publicSpec returns the spec without its private fields.
func publicSpec(spec task.Spec) task.Spec { return specWithOnly(option.Public, spec) }

// specWithOnly returns the fields of a spec that have one of the traits.
func specWithOnly(traits option.Traits, spec task.Spec) task.Spec {
	v := reflect.ValueOf(&spec).Elem()
	for i, rule := range specRules() {
		if !rule.Is(traits) && v.Field(i).CanSet() {
			v.Field(i).SetZero()
		}
	}
	if spec.Workflow != nil {
		spec.Workflow = &task.Workflow{}
	}
	if spec.Array != nil {
		shape := *spec.Array
		shape.Digest = "" // It would confirm a guess of the values.
		spec.Array = &shape
	}
	return spec
}

// visibleCommand formats the command of a redacted spec. It marks a command line that the spec has lost.
func visibleCommand(spec task.Spec) string {
	if len(spec.Argv) == 0 {
		spec.Shell = cmp.Or(spec.Shell, ops.PrivateCommand) // Handlers, workflows and requests ignore the field.
	}
	return jobscript.Text(spec)
}

// publicAttempt returns the attempt without the data that the task produced. The sizes remain, so
// that readers cannot mistake hidden data for empty data.
func publicAttempt(a task.Attempt) task.Attempt {
	visible := task.Attempt{
		Worker: a.Worker, Started: a.Started, Ended: a.Ended, Outcome: a.Outcome, Exit: a.Exit, Signal: a.Signal,
		StdoutBytes: max(a.StdoutBytes, int64(len(a.Stdout))), StderrBytes: max(a.StderrBytes, int64(len(a.Stderr))),
		ResultBytes: max(a.ResultBytes, len(a.Result)), SkippedFor: a.SkippedFor, Again: a.Again, Charged: a.Charged, Uncharged: a.Uncharged,
		CPUMillis: a.CPUMillis, PeakMemory: a.PeakMemory, Allocation: a.Allocation, Awaits: a.Awaits,
		Permanent: a.Permanent, Declined: a.Declined, NoResult: a.NoResult, Deaths: a.Deaths, Files: a.Files, Elements: a.Elements, Steps: a.Steps,
		Generation: a.Generation,
	}
	if a.SkippedFor != "" { // The master wrote this text. Other errors can come from a handler.
		visible.Error = a.Error
	}
	return visible
}

// redactTask returns the part of a task that the caller may read.
func (c *call) redactTask(t ops.Task) ops.Task {
	switch {
	case !c.mayReadSpec(t.ID, &t.Spec, t.Submitted):
		t.Spec, t.Last = publicSpec(t.Spec), publicAttempt(t.Last)
		if t.Progress != nil {
			t.Progress = new(publicProgress(*t.Progress))
		}
	case c.caller.Role.Includes(auth.User):
		return t
	default:
		t.Spec = viewedSpec(t.Spec)
	}
	if !t.SpecGone {
		t.Command = visibleCommand(t.Spec)
	}
	return t
}

// publicElement returns an array element without its value, and without the data that it produced.
func publicElement(e ops.Element) ops.Element {
	visible := ops.Element{ID: e.ID, State: e.State, Exit: e.Exit, Worker: e.Worker, Disconnected: e.Disconnected, Interruptions: e.Interruptions}
	if e.Progress != nil {
		visible.Progress = new(publicProgress(*e.Progress))
	}
	if e.Record != nil {
		visible.Record = new(publicAttempt(*e.Record))
	}
	return visible
}

func publicProgress(p task.Progress) task.Progress {
	p.Text = ""
	return p
}

// redactTasks does not modify its argument, which may be cached.
func (c *call) redactTasks(tasks []ops.Task) []ops.Task {
	visible := make([]ops.Task, len(tasks))
	for i, t := range tasks {
		visible[i] = c.redactTask(t)
	}
	return visible
}

func (c *call) redactDetails(d ops.Details) ops.Details {
	if d.HookDetails != nil {
		d.HookDetails = new(c.redactDetails(*d.HookDetails))
	}
	isReadable := c.mayReadSpec(d.ID, &d.Spec, d.Submitted)
	if !isReadable {
		for i := range d.Runs {
			d.Runs[i].Attempt = publicAttempt(d.Runs[i].Attempt)
		}
	}
	d.Task = c.redactTask(d.Task)
	d.CanRetry = d.CanRetry && isReadable && c.caller.Role.Includes(auth.User)
	return d
}

func (c *call) redactSchedule(s ops.Schedule) ops.Schedule {
	if s.Task != nil {
		s.Task = new(c.redactTask(*s.Task))
	}
	switch {
	case c.isOwner(s.Spec.Owner):
		return s
	case c.grant.ViewsOwner(s.Spec.Owner):
		s.Spec, s.Steps = viewedSpec(s.Spec), viewedSteps(s.Steps)
	default:
		s.Spec, s.Steps = publicSpec(s.Spec), nil
	}
	s.Command = visibleCommand(s.Spec)
	return s
}

// mayReadTask is like mayRead, given the task's ID. If the task cannot be read, the answer is no.
func (c *call) mayReadTask(ctx context.Context, id task.ID) bool {
	return c.checkReader(ctx, id) == nil
}

// outcome returns the part of a result that the caller may read. If the owner cannot be determined,
// it returns an error instead of hiding the data.
func (c *call) outcome(ctx context.Context, r submit.Result) (api.Outcome, error) {
	if c.caller.Role != auth.Admin {
		tasks, err := c.queue.Specs(ctx, []task.ID{r.ID})
		if err != nil {
			return api.Outcome{}, err
		}
		if len(tasks) == 0 || !c.mayReadSpec(tasks[0].ID, &tasks[0].Spec, tasks[0].Submitted) {
			r.Last = publicAttempt(r.Last)
		}
	}
	return api.NewOutcome(r), nil
}
