package doctor

import (
	"fmt"

	"github.com/mwqueue/mw/internal/records/workerhealth"
)

// findSickWorkers reports the workers that are unhealthy, suspect, quarantined or disconnected. A blocked
// event loop is no finding, because a long computation looks the same as a handler that hangs.
func findSickWorkers(f *Facts) (found []Finding, known bool) {
	for _, w := range f.liveWorkers() {
		do := "repair the machine; the worker gets its share of tasks again as soon as a trial task succeeds there"
		switch {
		case w.Health == string(workerhealth.Healthy):
			continue
		case w.CheckRelease() != nil:
			do = "replace mw on that machine, and restart the worker; it receives no tasks until then"
		case w.Unhealthy != "":
			do = "repair the machine; the worker accepts tasks again when its health check passes"
		case w.Health == string(workerhealth.Suspect):
			do = "inspect the failures with mw ps --state failed and mw logs --stderr ID; if the tasks are at fault, cancel them"
		}
		found = append(found, Finding{About: w.Instance, Text: fmt.Sprintf("%s is %s: %s", w.Instance, w.Health, w.HealthReason), Do: do})
	}
	for _, w := range f.Queue.Workers {
		if w.LostAfter > 0 {
			found = append(found, Finding{
				About: w.Instance, Text: fmt.Sprintf("%s is disconnected; tasks that may still run there: %d", w.Instance, len(w.Assigned)),
				Do: fmt.Sprintf("restore its connection to the servers; after at most %s, its tasks are stopped and reassigned; "+
					"if the machine is off, release them now with mw workers dead %s", w.LostAfter, w.Instance),
			})
		}
	}
	return found, true
}
