package doctor

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/records/restorepause"
)

func findUnmetNeeds(f *Facts) (found []Finding, known bool) {
	for _, s := range f.Queue.Stuck {
		text := "task " + s.First.Short() + " cannot start: " + s.Why
		if s.Others > 0 {
			text = fmt.Sprintf("task %s and %d more like it cannot start: %s", s.First.Short(), s.Others, s.Why)
		}
		found = append(found, Finding{About: string(s.First), Text: text, Do: "mw explain " + s.First.Short()})
	}
	return found, true
}

// forgottenAfter is the time after which a paused queue or a drained worker is assumed to have been
// forgotten.
const forgottenAfter = 24 * time.Hour

func findPausedQueues(f *Facts) (found []Finding, known bool) {
	if at := f.Queue.restoredAt; !at.IsZero() {
		text := fmt.Sprintf("the cluster has been paused by a restore for %s; its unfinished tasks may already have run", roughDuration(f.Now.Sub(at)))
		found = append(found, Finding{Text: text, Do: restorepause.Remedy})
	}
	for _, q := range f.Queue.Queues {
		since := f.Now.Sub(q.Since)
		if !q.Paused || q.Waiting == 0 && since < forgottenAfter {
			continue
		}
		text := fmt.Sprintf("queue %s has been paused for %s", q.Name, roughDuration(since))
		switch {
		case q.Waiting == 1:
			text += ", and 1 task is waiting"
		case q.Waiting > 1:
			text += fmt.Sprintf(", and %d tasks are waiting", q.Waiting)
		}
		found = append(found, Finding{About: q.Name, Text: text, Do: "mw queue resume " + q.Name})
	}
	return found, true
}

func findDrainedWorkers(f *Facts) (found []Finding, known bool) {
	for _, w := range f.liveWorkers() {
		if since := f.Now.Sub(w.DrainedSince); w.Drained && !w.DrainedSince.IsZero() && since >= forgottenAfter {
			found = append(found, Finding{About: w.Instance, Text: fmt.Sprintf("%s has been drained for %s", w.Instance, roughDuration(since)), Do: "mw undrain " + w.Instance})
		}
	}
	return found, len(f.liveWorkers()) > 0
}
