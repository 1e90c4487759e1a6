package board

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// This file keeps units away from workers that would fail them. Two mechanisms do that:
//
//   - A worker declines a unit that it cannot start. The unit then moves to a class that excludes
//     the worker, so it does not block the units that the worker can run.
//   - Package workerhealth restricts a worker that fails one unit after another.
//
// Both are preferences: a unit goes to the eligible workers with the best [rank]. A unit that no
// worker can run therefore fails with its reason instead of waiting forever.

// A rank orders the eligible workers of a class. Lower is better.
type rank uint8

const (
	trusted    rank = iota
	restricted      // the worker is a suspect or in quarantine
	excluded        // the worker has declined the class's units
	rankCount
)

// maxDeclines is the number of workers that may decline a task. It bounds the cost of a mistyped
// command on a large cluster.
const maxDeclines = 64

// maxLostTrials is the number of failed trials that are remembered per worker. A long task can still be running on
// another worker after many further trials.
const maxLostTrials = 1000

// exclusionKey returns the [classKey] form of a set of workers.
func exclusionKey(workers []string) string {
	if len(workers) == 0 {
		return ""
	}
	return "/" + strings.Join(slices.Compact(slices.Sorted(slices.Values(workers))), "/") + "/"
}

// declines returns the number of workers that have declined the class's units.
func (c *class) declines() int { return max(0, strings.Count(c.excluded, "/")-1) }

// runsOnce reports whether a unit of the class cannot run again after a failed probe.
func (c *class) runsOnce() bool {
	return slices.Contains(c.requires, "once") || c.declines() >= maxDeclines
}

func (w *worker) rankFor(of *class) rank {
	switch {
	case of.excluded != "" && strings.Contains(of.excluded, "/"+w.name+"/"):
		return excluded
	case w.health.Restricted:
		return restricted
	}
	return trusted
}

// A standing holds the properties of a worker that determine which classes it is admitted to.
type standing struct {
	accepts    bool // the worker accepts units
	usable     bool // the worker accepts units and can start commands
	restricted bool
	minutes    int64 // the time until the worker's deadline; the worker is eligible for fewer classes as it passes
}

// workerHealth is the part of a [workerTable] that tracks sick workers.
type workerHealth struct {
	monitor    workerhealth.Monitor
	failing    indexedSet[*worker] // the failing workers that accept units
	sick       indexedSet[*worker] // the workers that have a record
	restricted int                 // the workers whose standing is restricted
	lostTrials holderIndex         // the workers that have recently failed each unit as a trial, until the unit succeeds

	nextSweep time.Time // the failing workers are not all assessed again before this time
	nextTrial time.Time // the earliest time at which a trial becomes due; may be zero

	census          uint32 // incremented when any class's census may have changed
	standingChanged bool   // since the blocked classes were last reconsidered
	matters         bool   // some worker has been restricted since then

	published bool // the caller has taken the workers' current records
}

// A census counts the usable workers that are eligible for a class, by rank. Counting stops at two trusted
// workers, or at the class's number of nodes, because no decision depends on the further workers.
type census struct {
	version uint32 // workerHealth.census plus 1; 0 if the workers have not been counted
	workers [rankCount]int
	slots   int // cached result of [planner.slotsFor]; 0 if it must be computed
}

// censusOf returns the class's worker counts, and caches them.
func (t *workerTable) censusOf(of *class) [rankCount]int {
	if c := &of.census; c.version != t.health.census+1 {
		*c = census{version: t.health.census + 1}
		for w := range t.pools.membersFor(of) {
			if w.standing.usable && of.isEligible(&w.reg) {
				if c.workers[w.rankFor(of)]++; c.workers[trusted] == max(2, of.nodes) {
					break
				}
			}
		}
	}
	return of.census.workers
}

// hasBetter reports whether enough eligible workers for a unit of the class have a better rank than w.
func (t *workerTable) hasBetter(w *worker, of *class) bool {
	r := w.rankFor(of)
	if r == trusted {
		return false
	}
	n, needed := t.censusOf(of), max(of.nodes, 1)
	return n[trusted] >= needed || r == excluded && n[trusted]+n[restricted] >= needed
}

// admits reports whether the health of an eligible worker permits assigning it a unit of the class.
func (c *capacity) admits(of *class) bool {
	return c.table == nil || !c.table.hasBetter(c.owner, of) || c.trial && c.owner.rankFor(of) == restricted
}

// isTrial reports whether the worker admits the class only for a trial.
func (c *capacity) isTrial(of *class) bool { return c.trial && c.table.hasBetter(c.owner, of) }

// The verdicts of the failing workers depend on all other workers, so each round assesses all of them. If there are
// more than maxAlwaysAssessed, such sweeps are spaced out, so that they take a constant share of the time.
const (
	maxAlwaysAssessed  = 64
	sweepTimePerWorker = 10 * time.Microsecond
)

// assessHealth reports the changed workers to the monitor, and updates the verdicts of the failing workers.
func (t *workerTable) assessHealth() {
	h, now, due := &t.health, t.clock.now, t.pending[toRefresh]
	for _, w := range due {
		if w.registered {
			h.monitor.SetFailing(&w.health, w.reg.Failing != "", now)
		}
		h.monitor.Count(&w.health, w.acceptsUnits(), now)
		isFailing := w.acceptsUnits() && w.health.IsFailing()
		if h.failing.set(w, isFailing); !isFailing {
			h.forgetTrials(w, 0)
		}
	}
	if n := h.failing.len(); n <= maxAlwaysAssessed || !t.clock.waitUntil(h.nextSweep) {
		due, h.nextSweep, h.nextTrial = h.failing.items, now.Add(time.Duration(n)*sweepTimePerWorker), time.Time{}
	}
	for _, w := range due {
		if !w.acceptsUnits() || !w.health.IsFailing() {
			continue
		}
		verdict, state := w.health.Verdict, w.health.State()
		h.nextTrial = async.Earliest(h.nextTrial, h.monitor.Assess(&w.health, now))
		if w.health.Verdict != verdict || w.health.State() != state {
			w.changed()
		}
	}
	t.clock.waitUntil(h.nextTrial)
}

// updateStanding updates a worker's standing and its record.
func (t *workerTable) updateStanding(w *worker) {
	h := &t.health
	if s := w.standingAt(t.clock.now); s != w.standing {
		h.restricted += count(s.restricted) - count(w.standing.restricted)
		w.standing, h.standingChanged, h.matters = s, true, h.matters || s.restricted
		h.census++
	}
	r := w.healthRecord()
	if h.sick.set(w, r.State != workerhealth.Healthy); r != w.record {
		w.record, h.published = r, false
	}
}

func (w *worker) standingAt(now time.Time) (s standing) {
	if w.acceptsUnits() {
		s = standing{accepts: true, usable: w.reg.Fault == "", restricted: w.health.Restricted}
		if !w.reg.Deadline.IsZero() {
			s.minutes = int64(w.reg.Deadline.Sub(now) / time.Minute)
		}
	}
	return s
}

// healthRecord returns the state to publish for the worker.
func (w *worker) healthRecord() (r workerhealth.Record) {
	switch problem := cmp.Or(w.reg.Unhealthy, w.reg.Fault); {
	case !w.alive:
	case problem != "":
		r = workerhealth.Record{State: workerhealth.Unhealthy, Reason: problem}
	case w.health.State() != workerhealth.Healthy:
		r = workerhealth.Record{State: w.health.State(), Reason: w.reg.Failing}
	}
	return r
}

// SickWorkers returns the records of all workers that are not healthy, encoded for package
// workerhealth. The changed result is false if the previous call in this term returned the same
// records, or if some registration has not been read yet.
func (b *Board) SickWorkers() (records map[string][]byte, changed bool) {
	h := &b.workers.health
	if h.published || b.workers.totals.unregistered > 0 {
		return nil, false
	}
	h.published, records = true, make(map[string][]byte)
	for _, w := range h.sick.items {
		records[w.name] = w.record.Encode()
	}
	return records, true
}

// WorkerQuarantined reports that an earlier master has quarantined the worker. The quarantine lasts
// while the worker is failing.
func (b *Board) WorkerQuarantined(name string) {
	if w := b.workers.byName[name]; w != nil {
		w.health.Quarantine(b.clock.now)
		w.changed()
	}
}

// chooseWorker is like [workerTable.choose], but a restricted worker's trial is never a unit that has failed
// before. That unit may have failed on the same worker, and may be on its last retry.
func (p *planner) chooseWorker(of *class, hasFailed bool, avoid func(string) bool) *capacity {
	c := p.b.workers.choose(of, avoid)
	if c == nil || admission.trial.admit(unitOnWorker{classOnWorker: classOnWorker{c, of}, hasFailed: hasFailed}) {
		return c
	}
	c.trial = false
	defer func() { c.trial = true }()
	return p.chooseWorker(of, hasFailed, avoid)
}

// mayTry reports whether a unit of the class may be the worker's trial. The failure of a multi-node unit would
// waste its other workers.
func (c *capacity) mayTry(of *class, hasFailed bool) bool {
	health := &c.owner.health
	switch {
	case of.isMultiNode():
		return false
	case of.runsOnce():
		return !hasFailed && health.MayRisk(of.clock.now)
	}
	return !hasFailed || health.Probe
}

// setSafeguards decides how the worker at c must react if the move's unit fails there. A safeguard
// is set only if another worker could take over.
func (p *planner) setSafeguards(m *Move, c *capacity, of *class) {
	t, w := &p.b.workers, c.owner
	others, own := t.censusOf(of), w.rankFor(of)
	if w.standing.usable && others[own] > 0 {
		others[own]--
	}
	s := &m.Safeguards
	s.Declined = of.declines()
	s.MayDecline = own != excluded && others[trusted]+others[restricted] > 0 && s.Declined < maxDeclines
	s.Brake = t.health.monitor.Brakes(&w.health) && others[trusted] > 0
	if c.isTrial(of) {
		s.Probe = w.health.Probe && s.MayDecline
		c.trial, w.trial, w.onTrial, w.isFinalProbe = false, m.Unit, true, w.health.Probe && of.runsOnce()
		w.health.BeginTrial(p.b.clock.now)
		p.b.clock.wakeAt(p.b.clock.now) // the next round sets the alarm for the next trial
	}
}

// attemptEnded reports the outcome of a task's attempt to the monitor.
func (t *workerTable) attemptEnded(name string, u Unit, o task.Outcome) {
	w := t.byName[name]
	if w == nil {
		return
	}
	w.changed()
	switch o {
	case task.OutcomeDone:
		t.health.monitor.Observe(&w.health, 1, 0, t.clock.now)
		t.health.unitSucceeded(w, u)
	case task.OutcomeFailed:
		t.health.monitor.Observe(&w.health, 0, 1, t.clock.now)
	}
	if w.onTrial && w.trial == u {
		t.endTrial(w, o == task.OutcomeFailed)
	}
}

// unitDeclined reports that a worker has declined a task. A worker declines a probe that it has failed.
func (t *workerTable) unitDeclined(name string, u Unit) {
	if w := t.byName[name]; w != nil && w.onTrial && w.trial == u {
		t.endTrial(w, true)
		w.changed()
	}
}

// endTrial reports the result of the worker's trial, which is a task or a single element.
func (t *workerTable) endTrial(w *worker, failed bool) {
	h := &t.health
	if w.onTrial = false; !failed || !w.health.IsFailing() {
		return
	}
	if h.monitor.TrialFailed(&w.health); w.isFinalProbe {
		w.health.Blame()
	}
	if h.forgetTrials(w, maxLostTrials-1); h.lostTrials == nil {
		h.lostTrials = make(holderIndex)
	}
	h.lostTrials.set(w.trial, w, true)
	w.lostTrials = append(w.lostTrials, w.trial)
}

// forgetTrials forgets the worker's oldest failed trials, and keeps the given number.
func (h *workerHealth) forgetTrials(w *worker, keep int) {
	for ; len(w.lostTrials) > keep; w.lostTrials = w.lostTrials[1:] {
		h.lostTrials.set(w.lostTrials[0], w, false)
	}
}

// unitSucceeded blames the other workers that have failed the unit as their trial.
func (h *workerHealth) unitSucceeded(on *worker, u Unit) {
	for _, w := range h.lostTrials[u] {
		if w != on {
			w.health.Blame()
			w.changed()
		}
	}
	delete(h.lostTrials, u)
}
