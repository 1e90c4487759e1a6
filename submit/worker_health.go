package submit

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/workerhealth"
	"github.com/mwqueue/mw/task"
)

// readHealth sets the Health and HealthReason fields of a worker whose registration has been read.
// The master's record counts only while the worker itself reports that it is failing, because an
// older master does not delete the records.
func (w *Worker) readHealth(ctx context.Context, s *coordinator.Session) error {
	if problem := cmp.Or(w.Unhealthy, w.Fault); problem != "" {
		w.Health, w.HealthReason = string(workerhealth.Unhealthy), workerhealth.CleanReason(problem)
		return nil
	}
	if w.Failing == "" {
		return nil
	}
	data, _, err := s.Get(ctx, workerhealth.Path+"/"+w.Instance)
	if r := workerhealth.Parse(data); r.State != workerhealth.Unhealthy {
		w.Health, w.HealthReason = string(r.State), r.Reason
	}
	return ignoreUnreadable(err)
}

// healthText describes the state of a worker that is not healthy, for example "is quarantined: …".
func (w Worker) healthText() string { return "is " + w.Health + ": " + w.HealthReason }

// readDeclines records the workers that have declined the task.
func (o *Outlook) readDeclines(ctx context.Context, s *coordinator.Session) error {
	const most = 100 // the master reads as many attempts
	o.declined = nil
	var paths []string
	for n := max(1, o.Task.Attempts-most+1); n <= o.Task.Attempts; n++ {
		paths = append(paths, task.AttemptPath(o.Task.ID, n))
	}
	if len(paths) == 0 {
		return nil
	}
	o.declined = make(map[string]string)
	for _, got := range s.GetEach(ctx, paths) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return err
		}
		if a := task.ParseAttempt(got.Bytes); a.Declined {
			o.declined[a.Worker] = workerhealth.CleanReason(a.Error)
		}
	}
	return nil
}

// The ranks of the workers that meet a task's requirements. The task goes to a worker with the
// lowest rank.
const (
	rankTrusted = iota
	rankRestricted
	rankDeclined
	rankUnhealthy // never gets the task
)

func (o *Outlook) rank(w Worker) int {
	_, declined := o.declined[w.Instance]
	switch {
	case w.Health == string(workerhealth.Unhealthy):
		return rankUnhealthy
	case declined:
		return rankDeclined
	case w.Health != "":
		return rankRestricted
	}
	return rankTrusted
}

// avoidanceText explains why the scheduler passes over a worker, or returns "" if it does not.
func (o *Outlook) avoidanceText(w Worker) string {
	rank := o.rank(w)
	isBetter := func(v Worker) bool { return o.rank(v) < rank && v.acceptsTasks() && o.canRun(v) }
	switch {
	case rank == rankTrusted || rank != rankUnhealthy && !slices.ContainsFunc(o.Workers, isBetter):
		return ""
	case rank == rankDeclined:
		return "has declined the task: " + o.declined[w.Instance]
	}
	return w.healthText()
}

// dropSickWorkers removes the workers that the scheduler passes over. It returns a pending reason
// that names the first of them.
func (o *Outlook) dropSickWorkers(workers []Worker) (rest []Worker, reasons []Reason) {
	var first Reason
	for _, w := range workers {
		if text := o.avoidanceText(w); text == "" {
			rest = append(rest, w)
		} else if first.Worker == "" {
			first = Reason{Obstacle: SickWorker, Text: w.Instance + " " + text, Worker: w.Instance}
		}
	}
	switch others := len(workers) - len(rest) - 1; {
	case others < 0:
		return rest, nil
	case others > 0:
		first.Text = fmt.Sprintf("%d workers cannot run the task; %s", others+1, first.Text)
	}
	return rest, []Reason{first}
}
