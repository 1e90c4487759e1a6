package submit

import (
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
)

// lacksTime reports whether the worker reaches its time limit before the task would time out.
func (o *Outlook) lacksTime(w Worker, now time.Time) bool {
	return !placement.HasTime(&w.Registration, placement.RoundTimeout(o.Task.Spec.Timeout), now)
}

// dropExpiringWorkers removes the workers that lack the time for the task. If none remains, it returns
// the reason.
func (o *Outlook) dropExpiringWorkers(workers []Worker, now time.Time) ([]Worker, []Reason) {
	var longest time.Duration
	for _, w := range workers {
		longest = max(longest, w.Deadline.Sub(now))
	}
	if workers = slices.DeleteFunc(workers, func(w Worker) bool { return o.lacksTime(w, now) }); len(workers) > 0 {
		return workers, nil
	}
	text := fmt.Sprintf("no worker has enough time left: the task's timeout requires %s, and the longest remaining time is %s",
		placement.RoundTimeout(o.Task.Spec.Timeout), longest.Truncate(time.Second))
	return nil, []Reason{{Obstacle: NotMet, Text: text}}
}
