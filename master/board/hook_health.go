package board

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// hookFailures tracks the hooks that have failed.
type hookFailures struct {
	records.HookHealth
	isUnsaved bool
	retried   []string // the newest hooks that were retried before this master read the saved failures
}

// HookFailuresRead adds the failures that an earlier term has saved.
func (b *Board) HookFailuresRead(saved []records.HookFailure) {
	for _, f := range saved {
		if !slices.Contains(b.hooks.retried, f.Task) {
			b.hooks.AddFailure(f)
		}
	}
	b.hooks.isUnsaved, b.hooks.retried = !slices.Equal(saved, b.hooks.Failures), nil
}

// DueHookFailures returns the failures if they have changed since the last call.
func (b *Board) DueHookFailures() (list []records.HookFailure, changed bool) {
	if !b.hooks.isUnsaved {
		return nil, false
	}
	b.hooks.isUnsaved = false
	return append([]records.HookFailure{}, b.hooks.Failures...), true
}

func (h *hookFailures) forget(matches func(records.HookFailure) bool) {
	before := len(h.Failures)
	h.Failures = slices.DeleteFunc(h.Failures, matches)
	h.isUnsaved = h.isUnsaved || len(h.Failures) < before
}

// hookRetried stops reporting the failure of a hook that has a retry.
func (b *Board) hookRetried(id task.ID) {
	b.forgetHookFailure(id)
	if h := &b.hooks; !b.leading {
		h.retried = append(h.retried[max(0, len(h.retried)+1-records.MaxHookFailures):], id.Short())
	}
}

// hookEnded records the final status of a hook.
func (b *Board) hookEnded(u Unit, s task.Status, at time.Time) {
	if !s.IsFailure() {
		return
	}
	b.hooks.AddFailure(records.HookFailure{Task: u.ID().Short(), State: string(s), Ended: at.UTC()})
	b.hooks.isUnsaved = true
	if b.leading {
		b.hooks.FailedTotal++
	}
}

// hooksRemoved forgets the failures of the hooks that a removal request has deleted.
func (b *Board) hooksRemoved(tasks records.TaskSet) {
	b.hooks.forget(func(f records.HookFailure) bool {
		n, err := strconv.ParseUint(f.Task, 10, 32)
		if err != nil || !tasks.Has(uint32(n)) {
			return false
		}
		r := b.units.get(targetUnit(uint32(n)))
		return r == nil || r.state == deleted
	})
}

// forgetHookFailure stops reporting the failure of a hook.
func (b *Board) forgetHookFailure(id task.ID) {
	b.hooks.forget(func(f records.HookFailure) bool { return f.Task == id.Short() })
}

// Hooks returns the hooks that failed or do not start. It visits every class, but no tasks.
func (b *Board) Hooks() records.HookHealth {
	r := records.HookHealth{Failures: slices.Clone(b.hooks.Failures), FailedTotal: b.hooks.FailedTotal}
	b.ready.sort()
	for _, c := range b.classes.all[plain:] {
		if !c.isHook || c.ready == 0 {
			continue
		}
		q := &c.waiting
		if !b.ready.trim(q) {
			if q = &c.suspects; !b.ready.trim(q) {
				continue
			}
		}
		if cause := b.hookObstacle(c, q.first()); cause != "" {
			r.Blocked = append(r.Blocked, records.BlockedHook{Task: q.first().ID().Short(), Count: c.ready, Queue: c.queueName, Cause: cause})
		}
	}
	slices.SortStableFunc(r.Blocked, func(x, y records.BlockedHook) int { return cmp.Compare(x.Queue, y.Queue) })
	return r
}

// hookObstacle returns why the oldest hook of a class does not start, or "" if it should start soon.
func (b *Board) hookObstacle(c *class, oldest Unit) records.HookCause {
	if c.queue.Paused {
		return records.HookPaused
	}
	for _, w := range b.workers.byName {
		if !w.alive || w.drained || w.reg.Draining || !(&capacity{reg: &w.reg}).canRun(c) {
			continue
		}
		if b.units.waited(oldest) > records.HookOverdue {
			return records.HookDelayed
		}
		return ""
	}
	return records.HookNoWorker
}
