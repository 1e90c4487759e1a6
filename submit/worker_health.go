package submit

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/record/workerhealth"
	"github.com/mwqueue/mw/internal/store/taskstore"
)

// setHealth sets the Health and HealthReason fields of a worker whose registration has been read.
// The master's record counts only while the worker itself reports that it is failing, because an
// older master does not delete the records.
func (w *Worker) setHealth(r workerhealth.Record) {
	if problem := cmp.Or(w.Unhealthy, w.Fault); problem != "" {
		w.Health, w.HealthReason = string(workerhealth.Unhealthy), workerhealth.CleanReason(problem)
	} else if w.Failing != "" && r.State != workerhealth.Unhealthy {
		w.Health, w.HealthReason = string(r.State), r.Reason
	}
}

// healthText describes the state of a worker that is not healthy, for example "is quarantined: …".
func (w Worker) healthText() string { return "is " + w.Health + ": " + w.HealthReason }

// maxDeclines is how many of a task's newest attempts the master searches for declines.
const maxDeclines = 100

// declinesOf returns the workers that have declined a task, with their reasons.
func declinesOf(attempts []taskstore.Attempt) map[string]string {
	declined := make(map[string]string)
	for _, a := range attempts[max(0, len(attempts)-maxDeclines):] {
		if a.Declined {
			declined[a.Worker] = workerhealth.CleanReason(a.Error)
		}
	}
	return declined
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
