package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
)

const clockRemedy = "synchronize all machines with chrony or systemd-timesyncd, and check with timedatectl"

// clockStepPeriod is how long a step of the servers' clock is reported.
const clockStepPeriod = 24 * time.Hour

func (q *Queue) collectClockStep(ctx context.Context, s *coordinator.Session, _ *submit.Client) error {
	data, _, err := s.Get(ctx, records.ClockStepPath)
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		return nil
	}
	q.clockStep = records.ParseClockStep(data)
	return err
}

// findClockProblems reports clocks that differ, and a recent step of the servers' clock.
func findClockProblems(f *Facts) (found []Finding, known bool) {
	found, known = findClockSkew(f)
	if f.Queue == nil {
		return found, known
	}
	if step := f.Queue.clockStep; !step.To.IsZero() && f.Now.Sub(step.To) < clockStepPeriod {
		direction := "forward"
		if step.Size() < 0 {
			direction = "back"
		}
		text := fmt.Sprintf("the servers' clock stepped %s by %s shortly before %s, so timers may have fired early or late",
			direction, shortDuration(step.Size().Abs().Round(time.Second)), step.To.Local().Format(time.DateTime))
		return append(found, Finding{Text: text, Do: clockRemedy}), true
	}
	// The master misses a step that is undone between two of its checks.
	isInFuture := func(t submit.Task) bool { return t.Submitted.Sub(f.Now) > time.Minute }
	if i := slices.IndexFunc(f.Queue.Recent, isInFuture); i >= 0 && len(found) == 0 {
		t := f.Queue.Recent[i]
		text := fmt.Sprintf("the submit time of task %s is %s in the future: the servers' clock is or was ahead",
			t.ID.Short(), shortDuration(t.Submitted.Sub(f.Now).Round(time.Second)))
		return []Finding{{Text: text, Do: clockRemedy}}, true
	}
	return found, known
}

// maxClockSkew is the largest acceptable difference between clocks. More skew makes timestamps
// misleading, and can make certificates appear invalid.
const maxClockSkew = 2 * time.Second

// A clockOffset is the measured offset of a clock from this machine's clock.
type clockOffset struct {
	name   string
	ahead  time.Duration
	margin time.Duration // measurement error, in either direction
}

// findClockSkew reports the clocks that differ from the median clock.
func findClockSkew(f *Facts) (found []Finding, known bool) {
	clocks := f.clocks()
	if len(clocks) < 2 {
		return nil, false
	}
	slices.SortStableFunc(clocks, func(a, b clockOffset) int { return cmp.Compare(a.ahead, b.ahead) })
	median := clocks[(len(clocks)-1)/2]
	for _, c := range clocks {
		skew := c.ahead - median.ahead
		if skew.Abs() <= maxClockSkew+c.margin+median.margin {
			continue
		}
		how, than := "ahead of", "the others"
		if skew < 0 {
			how = "behind"
		}
		if len(clocks) == 2 {
			than = "the clock of " + median.name
		}
		found = append(found, Finding{
			About: c.name, Text: fmt.Sprintf("the clock of %s is %s %s %s", c.name, shortDuration(skew.Abs().Round(100*time.Millisecond)), how, than),
			Do: clockRemedy,
		})
	}
	return found, true
}

// clocks returns one clock offset per machine, including this machine, and one for the ZooKeeper
// servers.
func (f *Facts) clocks() []clockOffset {
	if f.Queue == nil {
		return nil
	}
	clocks, seen := []clockOffset{{name: "this machine"}}, map[string]bool{f.Host: true}
	note := func(name string, a submit.Answer) {
		name = cmp.Or(a.Host, name)
		if a.Err != nil || a.Time.IsZero() || seen[name] {
			return
		}
		seen[name] = true
		clocks = append(clocks, clockOffset{name, a.Time.Sub(a.Asked), a.Took / 2})
	}
	if f.Queue.Leads {
		note("the active master", f.Queue.Master)
	}
	var newest *Worker // the newest registration gives the best estimate of the servers' clock
	for i, w := range f.Queue.Workers {
		if !w.Alive {
			continue
		}
		note(w.Instance, w.Answer)
		if w.Answer.Err == nil && w.Answer.Registered > 0 && (newest == nil || w.Answer.Registered < newest.Answer.Registered) {
			newest = &f.Queue.Workers[i]
		}
	}
	// A registration from before a step is no measure of the present clock.
	if newest != nil && newest.Answer.Registered < f.Now.Sub(f.Queue.clockStep.To).Seconds() {
		a := newest.Answer
		now := newest.Since.Add(time.Duration(a.Registered * float64(time.Second)))
		clocks = append(clocks, clockOffset{"the servers", now.Sub(a.Asked), a.Took / 2})
	}
	return clocks
}
