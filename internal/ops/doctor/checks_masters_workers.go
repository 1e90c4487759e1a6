package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func findNoMaster(f *Facts) (found []Finding, known bool) {
	q := f.Queue
	switch {
	case !q.Leads:
		found = append(found, Finding{Text: "no master is active, so no task starts", Do: "start mw master on two machines"})
	case q.Master.Err != nil:
		found = append(found, Finding{
			Text: fmt.Sprintf("the active master at %s does not answer from here: %s", q.Term.Master, shortReason(q.Master.Err)),
			Do:   "check that it is running and not blocked by a firewall; if it hangs, restart it so that a standby takes over",
		})
	}
	return found, true
}

func findNoStandby(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || !f.Queue.Leads || f.Queue.Master.Watchers == nil {
		return nil, false
	}
	if *f.Queue.Master.Watchers == 0 {
		found = append(found, Finding{Text: "there is no standby master: if the active master fails, no task starts", Do: "start mw master on another machine"})
	}
	return found, true
}

// findUnwatchedWorkers reports workers without a direct connection from a master. Their death is
// detected only when their session expires.
func findUnwatchedWorkers(f *Facts) (found []Finding, known bool) {
	for _, w := range f.liveWorkers() {
		if w.Answer.Err != nil || w.Answer.Watchers == nil || !f.Queue.Leads {
			continue
		}
		known = true
		if *w.Answer.Watchers == 0 {
			found = append(found, Finding{
				About: w.Instance, Text: fmt.Sprintf("no master has a connection to %s: if it dies, its tasks wait for %s", w.Instance, shortDuration(f.Queue.Granted)),
				Do: "allow the masters' machines to connect to the worker's machine; see docs/operations/disaster-recovery.md",
			})
		}
	}
	return found, known
}

// liveWorkers returns the workers that are still registered.
func (f *Facts) liveWorkers() []Worker {
	if f.Queue == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.Queue.Workers), func(w Worker) bool { return !w.Alive })
}

func findNoWorkers(f *Facts) (found []Finding, known bool) {
	workers := f.liveWorkers()
	closed := slices.DeleteFunc(slices.Clone(workers), func(w Worker) bool { return !w.Draining && !w.Drained })
	drained := slices.IndexFunc(workers, func(w Worker) bool { return w.Drained })
	switch {
	case len(closed) < len(workers), drained < 0 && f.Queue.hasAutoscaler(): // a pool may scale to zero
	case len(workers) == 0:
		found = append(found, Finding{Text: "no worker is registered, so no task runs", Do: "start mw worker on each machine that should run tasks"})
	case drained < 0:
		found = append(found, Finding{Text: "all workers are shutting down, so no task starts", Do: "start mw worker, or mw autoscale"})
	default:
		found = append(found, Finding{Text: "all workers are drained or shutting down, so no task starts", Do: "mw undrain " + workers[drained].Name})
	}
	return found, true
}

// A worker counts as broken if at least 80% of its recent tasks failed, while at most 20% failed on
// the other workers. Such a worker attracts more and more tasks, because failing frees its slots
// quickly.
const (
	minSampleSize     = 5 // finished tasks needed on the worker, and also on the other workers
	minFailuresInFive = 4
)

func findFailingWorkers(f *Facts) (found []Finding, known bool) {
	for _, w := range f.liveWorkers() {
		c, others := countFailures(f.Queue.Recent, w.Instance)
		if w.Health == "" && min(c.ended, others.ended) >= minSampleSize && 5*c.failed >= minFailuresInFive*c.ended && 5*others.failed <= others.ended {
			found = append(found, Finding{
				About: w.Instance,
				Text:  fmt.Sprintf("%s has failed %d of its last %d tasks, while the other workers failed %d of %d", w.Instance, c.failed, c.ended, others.failed, others.ended),
				Do:    fmt.Sprintf("run mw drain %s, then inspect the failures with mw ps --state failed and mw logs --stderr ID", w.Instance),
			})
		}
	}
	return found, true
}

type failureCount struct{ ended, failed int }

// countFailures counts the tasks of one worker, and the tasks with the same handlers on other workers.
// A faulty handler is thus not blamed on the only worker that has it.
func countFailures(tasks []submit.Task, instance string) (own, others failureCount) {
	handlers := make(map[string]bool)
	for _, t := range tasks {
		if t.Worker == instance {
			handlers[t.Spec.Handler] = true
		}
	}
	for _, t := range tasks {
		if t.Ended.IsZero() || t.Worker == "" || t.Spec.Array != nil || !handlers[t.Spec.Handler] {
			continue
		}
		c := &others
		if t.Worker == instance {
			c = &own
		}
		if c.ended++; task.Status(t.State).IsFailure() {
			c.failed++
		}
	}
	return own, others
}

func findDuplicateNames(f *Facts) (found []Finding, known bool) {
	hosts := make(map[string][]string)
	for _, w := range f.liveWorkers() {
		if w.Answer.Err == nil { // skip an unresponsive worker: it may be dead, and its name reused by its replacement
			hosts[w.Name] = append(hosts[w.Name], w.Host)
		}
	}
	for _, name := range sortedKeys(hosts) {
		if at := hosts[name]; len(at) > 1 {
			slices.Sort(at)
			found = append(found, Finding{
				About: name, Text: fmt.Sprintf("%d workers are named %s, on %s: commands that use this name affect all of them", len(at), name, strings.Join(slices.Compact(at), " and ")),
				Do: "start each worker with a unique --name",
			})
		}
	}
	return found, len(hosts) > 0
}

func findUnreachableWorkers(f *Facts) (found []Finding, known bool) {
	for _, w := range f.liveWorkers() {
		if w.Answer.Err != nil && !errors.Is(w.Answer.Err, submit.ErrNotAsked) && !w.isRemote() {
			found = append(found, Finding{
				About: w.Instance, Text: fmt.Sprintf("%s does not answer from here, so its outputs cannot be read: %s", w.Instance, shortReason(w.Answer.Err)),
				Do: "allow connections from this machine (see the ports in docs/operations/deployment.md), or run mw logs on a machine that can reach the worker",
			})
		}
	}
	return found, len(f.liveWorkers()) > 0
}

// findOldVersions reports processes that run an outdated version of mw. It compares capabilities
// instead of version numbers, because only a missing capability prevents tasks from running.
func findOldVersions(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || !f.Queue.Leads || f.Queue.Term.Master == "" {
		return nil, false
	}
	term := f.Queue.Term
	of := "the active master"
	if term.Version != "" {
		of += " (" + term.Version + ")"
	}
	if lacking := missingCapabilities(task.Words(), term.Knows); len(lacking) > 0 {
		found = append(found, Finding{
			Text: fmt.Sprintf("%s is older than this mw: it rejects tasks that require %s", of, joinNames(lacking)),
			Do:   "upgrade the masters first, then workers, then clients",
		})
	} else if len(missingCapabilities(term.Knows, task.Words())) > 0 {
		found = append(found, Finding{
			Text: "the mw on this machine is older than " + of, Do: "upgrade mw on this machine",
		})
	}
	for _, m := range f.Queue.masters {
		if isOlderRelease(m.Version, term.Version) {
			found = append(found, Finding{
				About: m.Addr, Do: "upgrade or stop that standby",
				Text: fmt.Sprintf("the standby %s (%s) is older than %s: after a failover, it may ignore or mishandle newer features", m.Addr, m.Version, of),
			})
		}
	}
	var old, lacking []string
	for _, w := range f.liveWorkers() {
		if less := missingCapabilities(term.Knows, w.Knows); w.Version != "" && len(less) > 0 && !w.isRemote() {
			old, lacking = append(old, w.Instance), append(lacking, less...)
		}
	}
	if len(old) > 0 {
		slices.Sort(lacking)
		found = append(found, Finding{
			About: old[0], Text: fmt.Sprintf("%s older than the master: tasks that require %s do not run there", namesAre(old), joinNames(slices.Compact(lacking))),
			Do: "upgrade the workers",
		})
	}
	return found, true
}

// A masterProcess is a subset of master.Member. A standby announces its version, but not its capabilities.
type masterProcess struct{ Addr, Version string }

// isOlderRelease compares the major and minor numbers of two versions. It returns false if either has none.
func isOlderRelease(version, than string) bool {
	var numbers [2][2]int
	for i, text := range []string{version, than} {
		if _, err := fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d", &numbers[i][0], &numbers[i][1]); err != nil {
			return false
		}
	}
	return slices.Compare(numbers[0][:], numbers[1][:]) < 0
}

// missingCapabilities returns the capabilities in the words slice that are not in the known slice.
func missingCapabilities(words, known []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool { return slices.Contains(known, word) })
}

func findUnenforcedMemory(f *Facts) (found []Finding, known bool) {
	asks := slices.IndexFunc(f.Queue.Recent, func(t submit.Task) bool { return t.Spec.Needs[task.Memory] > 0 })
	if asks < 0 {
		return nil, true
	}
	var free []string
	for _, w := range f.liveWorkers() {
		if w.Offers[task.Memory] > 0 && !slices.Contains(w.Enforces, task.Memory) && !w.isRemote() {
			free = append(free, w.Instance)
		}
	}
	if len(free) > 0 {
		found = append(found, Finding{
			About: free[0], Text: fmt.Sprintf("%s not enforcing memory limits: tasks with --mem, such as task %s, can use more than they request", namesAre(free), f.Queue.Recent[asks].ID.Short()),
			Do: "run the workers as systemd units with Delegate=cpu memory pids; see docs/operations/deployment.md",
		})
	}
	return found, true
}

// findEnvironmentDifferences reports settings that make a command's output depend on which worker
// runs it.
func findEnvironmentDifferences(f *Facts) (found []Finding, known bool) {
	zones, langs := make(map[string][]string), make(map[string][]string)
	for _, w := range f.liveWorkers() {
		if w.Answer.Err == nil && w.Answer.Zone != "" && (w.Commands == nil || *w.Commands) {
			known = true
			zones[w.Answer.Zone] = append(zones[w.Answer.Zone], w.Instance)
			langs[w.Answer.Lang] = append(langs[w.Answer.Lang], w.Instance)
		}
	}
	for _, row := range []struct {
		of       map[string][]string
		text, do string
	}{
		{zones, "the workers have different time zones", "run timedatectl set-timezone on all machines, or submit with --env TZ=UTC"},
		{langs, "the workers have different LANG settings, which changes the output of sort and other programs", "give all workers the same LANG, or submit with --env LANG=C.UTF-8"},
	} {
		if len(row.of) < 2 {
			continue
		}
		var each []string
		for _, value := range sortedKeys(row.of) {
			each = append(each, value+" on "+joinNames(row.of[value]))
		}
		found = append(found, Finding{Text: row.text + ": " + strings.Join(each, "; "), Do: row.do})
	}
	return found, known
}
