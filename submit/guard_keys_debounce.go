package submit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// errLongSeries reports that a debounced submit must wait for a master. It is transient.
var errLongSeries = errors.New("submit: too many debounced submits of this key are waiting for a master")

// follow prepares the submit of a debounced task whose key belongs, or last belonged, to the given holder.
// It rewrites the batch's spec so that the new task follows the key's unfinished tasks. If the submit must
// return the holder instead, "joins" is true.
//
// The holder can start at any moment. That is safe, because the master decides whether it is replaced.
func (sub *submission) follow(ctx context.Context, s *coordinator.Session, holder foundTask) (joins bool, err error) {
	spec := *sub.b.debounced
	d := task.Debounce{Replace: spec.Debounce.Replace, MaxDelay: spec.Debounce.MaxDelay, By: sub.b.submitID}
	series, err := readSeries(ctx, s, holder)
	if err != nil {
		return false, err
	}
	if len(series) > 0 {
		// Only the oldest task can have started, because the other tasks follow it.
		started, err := hasStarted(ctx, s, series[0], d.Replace)
		switch {
		case err != nil:
			return false, err
		case !d.Replace && series[len(series)-1].ID == holder.id && (!started || len(series) > 1):
			return true, nil
		case len(series) > task.MaxFollows:
			return false, errLongSeries
		}
		for _, t := range series {
			d.Follows = append(d.Follows, t.ID)
		}
		if d.Replace {
			if err := replaceSeries(ctx, s, series, started, &d); err != nil {
				return false, err
			}
		}
	}
	spec.Debounce = &d
	sub.b.rewrite(0, &spec)
	return false, nil
}

// readSeries returns the unfinished tasks among a key's last holder and the tasks that it follows, oldest first.
func readSeries(ctx context.Context, s *coordinator.Session, holder foundTask) ([]Task, error) {
	if holder.id == "" {
		return nil, nil
	}
	series, err := readSpecs(ctx, s, []task.ID{holder.id}, nil)
	follows := holder.follows.IDs()
	if len(series) == 1 && series[0].Spec.Debounce != nil { // a key's stored record may lack the list
		follows = series[0].Spec.Debounce.Follows
	}
	if err == nil && len(follows) > 0 {
		var earlier []Task
		earlier, err = readSpecs(ctx, s, follows, nil)
		series = append(earlier, series...)
	}
	return slices.DeleteFunc(series, func(t Task) bool { return !t.Ended.IsZero() }), err
}

// revertToUnfinished replaces each finished holder of a key with the newest unfinished task that it followed.
// Cancelling a successor therefore does not free the key of a running task.
func revertToUnfinished(ctx context.Context, s *coordinator.Session, holders map[string]foundTask) error {
	for key, holder := range holders {
		if holder.follows == "" || holder.expires.IsZero() {
			continue
		}
		series, err := readSeries(ctx, s, holder)
		if err != nil {
			return err
		}
		if len(series) > 0 {
			t := series[len(series)-1]
			holders[key] = foundTask{id: t.ID, spec: task.DigestSpec(t.Spec.Encode()), labels: t.Spec.Labels, submitID: holder.submitID}
		}
	}
	return nil
}

// hasStarted reports whether any part of an unfinished task may have run before this call, and will not run
// again. A task between two attempts keeps its children and steps, so it has started unless it is being replaced.
// A suspended task has always started.
func hasStarted(ctx context.Context, s *coordinator.Session, t Task, replacing bool) (bool, error) {
	// Read the assignments before the results, so that a task that finishes in between is noticed.
	assignments, err := taskstore.AllAssignments(ctx, s)
	if err != nil {
		return false, err
	}
	ids := []task.ID{t.ID}
	if t.Spec.Workflow != nil {
		m, err := readManifest(ctx, s, t.ID)
		if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
			return false, err
		}
		ids = append(ids, m.IDs()...)
	}
	parts, err := loadTasks(ctx, s, ids, assignments, withLast)
	return len(parts) < len(ids) || slices.ContainsFunc(parts, func(p Task) bool {
		return p.State != StateWaiting && p.State != StateHeld || p.Elements != nil || p.Attempts > 0 && !replacing || p.Last.Awaits != ""
	}), err
}

// replaceSeries makes d replace the waiting tasks of a series. The oldest task stays if it has started, or if its
// maximum delay is over. A stream of submits could otherwise starve the key on a busy cluster.
func replaceSeries(ctx context.Context, s *coordinator.Session, series []Task, started bool, d *task.Debounce) (err error) {
	first, last := series[0], series[len(series)-1]
	d.Replaces = d.Follows
	if deadline := first.Spec.Debounce.Deadline(first.Submitted); started {
		d.Replaces = d.Follows[1:]
	} else if !deadline.IsZero() && !time.Now().Before(deadline) {
		var now time.Time // the local clock may be wrong
		if now, err = serviceTime(ctx, s); err == nil && !now.Before(deadline) {
			d.Replaces = d.Follows[1:]
		}
	}
	if len(d.Replaces) > 0 && d.MaxDelay > 0 {
		if d.Since = last.Submitted.UTC(); last.Spec.Debounce != nil && !last.Spec.Debounce.Since.IsZero() {
			d.Since = last.Spec.Debounce.Since
		}
	}
	return err
}
