package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// Limits returns the limits of the whole cluster, by name. Only the master can count what is in
// use: if it does not answer within a second, counted is false.
func (c *Client) Limits(ctx context.Context) (limits []task.LimitState, counted bool, err error) {
	err = c.with(ctx, func(s *coordinator.Session) error {
		names, err := children(ctx, s, task.LimitsPath)
		if err != nil {
			return err
		}
		slices.Sort(names)
		limits, counted, err = c.master.readLimits(ctx, s, names)
		return err
	})
	if err != nil {
		return nil, false, fmt.Errorf("submit: list limits: %w", err)
	}
	return limits, counted, nil
}

// readLimits returns those of the names that have a limit, and whether the master has counted.
func (m *masterClient) readLimits(ctx context.Context, s *coordinator.Session, names []string) (limits []task.LimitState, counted bool, err error) {
	for _, name := range names {
		if task.CheckLimit(name) != nil {
			continue
		}
		data, _, err := s.Get(ctx, task.LimitPath(name))
		if err == nil {
			limits = append(limits, task.LimitState{Name: name, Limit: task.ParseLimit(data)})
		} else if !errors.Is(err, coordinator.ErrNoNode) {
			return nil, false, err
		}
	}
	if len(limits) == 0 {
		return nil, true, nil
	}
	asking, cancel := context.WithTimeout(ctx, findSoon)
	defer cancel()
	var states []task.LimitState
	if err := m.askMaster(asking, s, "/limits", &states); err != nil {
		m.log.Debug().Err(err).Msg("the master does not say what is in use of limits")
		return limits, false, nil
	}
	for i, l := range limits {
		if at := slices.IndexFunc(states, func(s task.LimitState) bool { return s.Name == l.Name }); at >= 0 {
			limits[i] = states[at]
			limits[i].Limit = l.Limit // the master may know an older one
		}
	}
	return limits, true, nil
}

// SetLimit sets a limit for all tasks of the cluster together, over as many tries as it takes
// until ctx ends. Masters follow within moments; what runs goes on. The error wraps
// [ErrNotUnderstood] if the master knows no limits.
func (c *Client) SetLimit(ctx context.Context, name string, l task.Limit) error {
	return c.changeLimit(ctx, "set", name, func(s *coordinator.Session, path string) error {
		if _, err := c.masterKnows(ctx, s, ofLimits); err != nil {
			return err
		}
		old, stat, err := s.Get(ctx, path)
		switch {
		case err == nil:
			_, err = s.Set(ctx, path, l.Update(old), stat.Version)
		case errors.Is(err, coordinator.ErrNoNode):
			if all, _, err := s.Exists(ctx, task.LimitsPath); err != nil || all.NumChildren >= task.MaxLimits {
				return cmp.Or(err, fmt.Errorf("there are %d limits, and there can be no more", all.NumChildren))
			}
			_, err = s.Create(ctx, path, l.Update(nil), coordinator.Persistent)
			if errors.Is(err, coordinator.ErrNoNode) { // no master has made /limits yet
				_, root := s.Create(ctx, task.LimitsPath, nil, coordinator.Persistent)
				err = cmp.Or(root, errLimitChanged)
			}
		}
		return err
	})
}

// ErrNoLimit: there is no limit with that name.
var ErrNoLimit = errors.New("submit: no such limit")

// RemoveLimit removes a limit. From then on the name is that of what workers offer. The error wraps
// [ErrNoLimit] if there is none.
func (c *Client) RemoveLimit(ctx context.Context, name string) error {
	tried := false
	return c.changeLimit(ctx, "remove", name, func(s *coordinator.Session, path string) error {
		err := s.Delete(ctx, path, coordinator.AnyVersion)
		switch {
		case errors.Is(err, coordinator.ErrNoNode) && tried: // the answer was lost
			return nil
		case errors.Is(err, coordinator.ErrNoNode):
			return ErrNoLimit
		}
		tried = true
		return err
	})
}

// ofLimits is what a master has to know that follows limits.
var ofLimits = task.Spec{Needs: task.Amounts{"any": 1}}.WithRequires().Requires

// errLimitChanged: somebody else has changed the limit since it was read.
var errLimitChanged = errors.New("submit: the limit was changed meanwhile")

// changeLimit tries until a change is made. To make the same one twice does no harm.
func (c *Client) changeLimit(ctx context.Context, verb, name string, change func(s *coordinator.Session, path string) error) error {
	if err := task.CheckLimit(name); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	pause := newBackoff()
	for {
		err := c.with(ctx, func(s *coordinator.Session) error { return change(s, task.LimitPath(name)) })
		if err == nil {
			return nil
		}
		again := slices.ContainsFunc([]error{errLimitChanged, coordinator.ErrUnknownOutcome, coordinator.ErrBadVersion, coordinator.ErrNodeExists, coordinator.ErrNoNode},
			func(e error) bool { return errors.Is(err, e) })
		if !again || pause.Wait(ctx) != nil {
			return fmt.Errorf("submit: %s limit %s: %w", verb, name, err)
		}
	}
}

// readLimitsOf reads the limits from which the task takes something.
func (m *masterClient) readLimitsOf(ctx context.Context, s *coordinator.Session, o *Outlook) (err error) {
	names := slices.Sorted(maps.Keys(o.Task.Spec.Needs))
	var counted bool
	o.Limits, counted, err = m.readLimits(ctx, s, names)
	for i := range o.Limits {
		if !counted {
			o.Limits[i].Used = -1
		}
	}
	return err
}

// demand returns what the task needs of its worker.
func (o *Outlook) demand() task.Demand {
	own, _ := o.Task.Spec.Demand().Part(func(name string) bool {
		return slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Name == name })
	})
	return own
}

// limitText says why a task cannot have so much of a limit now, "" if it can or nobody knows.
func limitText(l task.LimitState, id task.ID, n int64, now time.Time) string {
	most, unit := l.Most, ""
	if l.Starts > 0 {
		most, unit = l.Starts, "starts "
	}
	if l.KeptFor == id {
		l.Kept = 0
	}
	text := "waits for " + l.Name + ": "
	switch {
	case n > most:
		return text + fmt.Sprintf("it needs %d, and the limit is %s", n, l.Limit)
	case l.Used < 0 || l.Used+l.Kept+n <= most:
		return ""
	case l.Used+n <= most:
		return text + fmt.Sprintf("%d of %d %sare kept for %s, which has waited for longer", l.Kept, most, unit, l.KeptFor.Short())
	case l.Starts > 0:
		return text + l.Rate() + ", the next " + atText(l.Next, now)
	}
	return inUseText(amountText(l.Name, n), l.Name, l.Used, most, l.By)
}

// atText says when something is, by this machine's clock.
func atText(at, now time.Time) string {
	at = at.Add(time.Second - 1).Local() // or it would be before, once cut to seconds
	if !at.After(now) {
		return "in a moment"
	}
	return "at " + clockText(at, now)
}

// clockText shows a time to come by this machine's clock, with the date if that is not today's.
func clockText(at, now time.Time) string {
	at = at.Local()
	if at.YearDay() == now.Local().YearDay() && at.Sub(now) < 24*time.Hour {
		return at.Format("15:04:05")
	}
	return at.Format("2006-01-02 15:04:05")
}
