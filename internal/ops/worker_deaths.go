package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Loss is an attempt of a task, or of consecutive array elements, that a crash has ended.
type Loss struct {
	Cause    string // such as "worker w1-5be0a1c4 died"; equal for all losses of one crash
	Task     task.ID
	Elements string // such as 42.10-20; empty unless the task is an array
	Count    int    // the number of elements
	IsFinal  bool   // the elements do not run again
}

// Losses returns the task's losses. It omits a loss that has ended the task, because the task's state explains it.
// A worker that stops cleanly causes no loss.
func (d Details) Losses() (losses []Loss) {
	if shape := d.Spec.Array; shape != nil {
		for _, i := range d.Interruptions {
			s, err := array.ParseSelection(i.Elements)
			first, last, ok := shape.Positions(s.First, s.Last)
			if err != nil || !ok || i.Outcome != task.OutcomeLost {
				continue
			}
			isAbandoned := !d.Ended.IsZero() && d.State != string(task.StatusDone) && len(i.RepeatedOn) == 0
			losses = append(losses, Loss{deathText(i.Worker), d.ID, i.Elements, last - first + 1, d.Spec.AtMostOnce || isAbandoned})
		}
		return losses
	}
	attempts := slices.Concat(d.Earlier, views(d.Runs, func(r Run) task.Attempt { return r.Attempt }))
	if !d.Ended.IsZero() && len(attempts) > 0 {
		attempts = attempts[:len(attempts)-1]
	}
	for _, a := range attempts {
		switch {
		case a.Outcome == task.OutcomeLost: // An error names the guard, or another worker of a multi-node task.
			losses = append(losses, Loss{Cause: cmp.Or(a.Error, deathText(a.Worker)), Task: d.ID})
		case a.Outcome == task.OutcomeInterrupted && a.Error == records.WorkerDied:
			losses = append(losses, Loss{Cause: deathText(a.Worker), Task: d.ID})
		}
	}
	return losses
}

func deathText(instance string) string { return "worker " + instance + " died" }

// A WorkerDeath is the recorded death of a worker instance.
type WorkerDeath struct {
	Worker string    `json:"worker"` // The worker instance.
	At     time.Time `json:"at"`     // When the master recorded the death.
}

// A lastDeathCache lists the death records only after they have changed.
type lastDeathCache struct {
	pzxid int64 // of the records' parent
	last  *WorkerDeath
}

// read returns the latest death, or nil if there is none. After an error, it returns its previous result.
func (c *lastDeathCache) read(ctx context.Context, d Direct) *WorkerDeath {
	s, err := d.Session(ctx)
	if err != nil {
		return c.last
	}
	parent, _, err := s.Exists(ctx, records.DeathsPath)
	if err != nil || parent.Pzxid == c.pzxid {
		return c.last
	}
	names, _, err := s.Children(ctx, records.DeathsPath)
	names = slices.DeleteFunc(names, func(name string) bool { _, ok := records.DeathNumber(name); return !ok })
	if err != nil || len(names) == 0 {
		return c.last
	}
	data, stat, err := s.Get(ctx, records.DeathsPath+"/"+slices.Max(names))
	if r := records.ParseDeath(data); err == nil && r.Worker != "" {
		c.pzxid, c.last = parent.Pzxid, &WorkerDeath{r.Worker, stat.Ctime.UTC()}
	}
	return c.last
}
