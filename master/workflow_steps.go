package master

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// These constants limit one transaction that creates steps.
const (
	stepsPerWrite = 100
	bytesPerWrite = 256 << 10
)

// A stepCreator creates the steps in a workflow's plan, each exactly once.
//
// Every transaction that creates steps also increments the version of a marker znode under the
// workflow. A creator that finds a marker increments its version first, so that no earlier
// transaction can still succeed, and then searches for the steps that exist.
type stepCreator struct {
	jobRunner
	id      task.ID
	spec    task.Spec
	key     seal.Key           // seals the steps; empty unless the workflow has a valid seal, which covers its plan
	version int32              // the marker's version
	created map[string]task.ID // by step name
}

func (c *stepCreator) markerPath() string { return task.Path(c.id) + "/creating" }

// createSteps creates a workflow's steps and its manifest.
func (j jobRunner) createSteps(ctx context.Context, job board.Job, spec task.Spec) (board.JobResult, error) {
	if slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return s.Spec.Key != "" }) {
		return ending(task.StatusFailed, "a step that the master creates cannot have an idempotency key"), nil
	}
	key, err := j.sealKeyFor(ctx, spec)
	if err != nil {
		return board.JobResult{}, err
	}
	if err := key.Verify(spec); spec.Seal != "" && err != nil {
		return ending(task.StatusFailed, "%v", err), nil
	}
	c := &stepCreator{jobRunner: j, key: key, id: job.Unit.ID(), spec: spec, created: make(map[string]task.ID)}
	m, err := c.createAll(ctx)
	switch {
	case errors.Is(err, errNoRoom), isDefinite(err):
		return ending(task.StatusFailed, "cannot create its steps: %v", err), nil
	case err != nil:
		return board.JobResult{}, err
	case spec.WorkflowTimeout > 0: // The deadline depends on the manifest's creation time.
		return j.advance(ctx, job)
	}
	return board.JobResult{Steps: m.Own, Unfinished: m.Own, HasAlert: spec.OnFailure != nil}, nil
}

func (c *stepCreator) createAll(ctx context.Context) (m workflow.Manifest, err error) {
	if err := c.begin(ctx); err != nil {
		return m, err
	}
	if len(c.created) == 0 { // otherwise an earlier creator has admitted the steps
		if err := checkRoom(ctx, c.s, c.spec, true); err != nil {
			return m, err
		}
	}
	levels, _ := c.spec.Workflow.Levels() // the spec has been validated
	for _, level := range levels {
		if err := c.createLevel(ctx, level); err != nil {
			return m, err
		}
	}
	var ids []task.ID
	names := make(map[task.ID]string)
	for _, step := range c.spec.Workflow.Plan {
		ids, names[c.created[step.Name]] = append(ids, c.created[step.Name]), step.Name
		if err := c.storeElements(ctx, step); err != nil {
			return m, err
		}
	}
	m = workflow.NewManifest(ids, nil)
	if len(ids) > workflow.MaxUnindexed {
		m = m.WithNames(names)
	}
	return m, c.term.Write(ctx, coordinator.DeleteOp(c.markerPath(), c.version), createOp(workflow.ManifestPath(c.id), m.Encode()))
}

// begin creates the marker, or takes over from an earlier creator.
func (c *stepCreator) begin(ctx context.Context) error {
	// The manifest is created and deleted only to check that a lost transaction has not created it.
	manifest := workflow.ManifestPath(c.id)
	err := c.term.Write(ctx, createOp(manifest, nil), deleteOp(manifest), createOp(c.markerPath(), nil))
	if !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	results, err := c.term.Multi(ctx, coordinator.SetOp(c.markerPath(), nil, coordinator.AnyVersion))
	if errors.Is(err, coordinator.ErrNoNode) {
		return coordinator.ErrBadVersion // the manifest exists, so the job must start over
	}
	if err != nil {
		return err
	}
	c.version = results[0].Stat.Version
	return c.findCreated(ctx)
}

// findCreated searches all tasks that are newer than the workflow for its steps.
func (c *stepCreator) findCreated(ctx context.Context) error {
	data, stat, err := c.s.Get(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	n, _ := c.id.Seq()
	for end := task.NextTaskSeq(data, stat.Cversion, stat.NumChildren); n.Compare(end) < 0 && len(c.created) < len(c.spec.Workflow.Plan); {
		var paths []string
		for ; n != end && len(paths) < readBatch; n++ {
			paths = append(paths, task.Path(n.TaskID()))
		}
		for i, got := range c.s.GetEach(ctx, paths) {
			if err := unlessGone(got.Err); err != nil {
				return err
			}
			if spec, _ := task.ParseSpec(got.Bytes); spec.StepOf == c.id && spec.HeldWith == c.id && c.created[spec.Step] == "" {
				c.created[spec.Step] = task.ID(path.Base(paths[i]))
			}
		}
	}
	return nil
}

// createLevel creates the missing steps among the given indexes. Their dependencies must exist.
func (c *stepCreator) createLevel(ctx context.Context, level []int) error {
	plan := c.spec.Workflow.Plan
	level = slices.DeleteFunc(level, func(i int) bool { return c.created[plan[i].Name] != "" })
	for len(level) > 0 {
		var ops []coordinator.Op
		for size := 0; len(ops) < min(len(level), stepsPerWrite) && size < bytesPerWrite; size += ops[len(ops)-1].Size() {
			step := plan[level[len(ops)]]
			spec := workflow.StepSpec(c.id, c.spec, step, func(i int) task.ID { return c.created[plan[i].Name] })
			if len(c.key) > 0 {
				spec = c.key.Seal(spec, step.Values, seal.TokenOf(c.spec.Seal))
			}
			spec = spec.WithRequires()
			ops = append(ops, coordinator.CreateOp(task.PathPrefix, spec.Encode(), coordinator.Sequential).WithAccess(spec.Access()))
		}
		results, err := c.write(ctx, ops)
		if err != nil {
			return err
		}
		for k, r := range results {
			c.created[plan[level[k]].Name] = task.ID(path.Base(r.Path))
		}
		level = level[len(ops):]
	}
	return nil
}

// write commits operations that create tasks, and returns their results. It skips task numbers that
// manually created znodes have taken.
func (c *stepCreator) write(ctx context.Context, ops []coordinator.Op) ([]coordinator.OpResult, error) {
	for skips := 0; ; skips++ {
		results, err := c.term.Multi(ctx, append(slices.Clip(ops), coordinator.SetOp(c.markerPath(), nil, c.version))...)
		if err == nil {
			c.version++
			return results[:len(ops)], nil
		}
		refusal, ok := errors.AsType[*coordinator.MultiError](err)
		if !ok || !errors.Is(err, coordinator.ErrNodeExists) || skips == maxSkippedNumbers {
			return nil, err
		}
		if err := c.term.Write(ctx, coordinator.PassNumbers(task.TasksPath, refusal.Index+1)...); err != nil {
			return nil, err
		}
	}
}

// storeElements creates the missing children of a step that is an array.
func (c *stepCreator) storeElements(ctx context.Context, step task.Step) error {
	if step.Spec.Array == nil {
		return nil
	}
	for _, z := range workflow.ElementZnodes(c.created[step.Name], step.Spec.Array.Count, step.Values, workflow.Ranges(step.Chosen)) {
		if err := c.term.Write(ctx, createOp(z.Path, z.Data)); err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
	}
	return nil
}
