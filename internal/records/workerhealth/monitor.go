package workerhealth

import (
	"math"
	"time"
)

const (
	// The tasks are at fault if the peers have failed at least faultyShare of their recent tasks,
	// and at least minFaulty tasks. That minimum keeps one bad task from switching the protection off.
	// The share covers about the last recentOutcomes tasks of each peer. A peer's failures are
	// ignored once the last of them is older than recentFor.
	faultyShare    = 0.25
	minFaulty      = 2.5 // three failures, slightly decayed
	recentOutcomes = 16
	recentFor      = 5 * time.Second

	// A suspect gets a trial as soon as its peers have succeeded successesPerTrial times.
	successesPerTrial = 4

	// A worker looks broken after successesToQuarantine successes of its peers, and as many more for
	// each of their failures. successesAfterTrial of them must follow the last failed trial. These
	// counts are not proof: the peers may be finishing good tasks that precede a run of bad ones. A
	// quarantine therefore also needs a trial whose task has succeeded on another worker.
	successesToQuarantine = 8
	successesAfterTrial   = 2

	// chargedTrials is the number of trials whose failure counts against the task. Later trials are
	// probes.
	chargedTrials = 2

	// The interval between trials starts at the first value, and doubles up to the second.
	firstTrialDelay, maxTrialDelay = 2 * time.Second, 10 * time.Second // for a suspect
	firstProbeDelay, maxProbeDelay = 10 * time.Second, 5 * time.Minute // in quarantine
)

// A tally counts task outcomes.
type tally struct{ succeeded, failed float64 }

func (t tally) plus(u tally) tally  { return tally{t.succeeded + u.succeeded, t.failed + u.failed} }
func (t tally) minus(u tally) tally { return tally{t.succeeded - u.succeeded, t.failed - u.failed} }

// A Verdict is the decision of [Monitor.Assess] for one worker.
type Verdict struct {
	// Restricted is true if the worker must get no task that an unrestricted worker can run, except
	// for trials.
	Restricted bool

	// Trial is true if a restricted worker may get one task, which tests whether it has recovered.
	Trial bool

	// Probe is true if a failure of that trial must not count against the task.
	Probe bool
}

// A Worker is the monitor's state for one worker instance. The zero value is a healthy worker.
type Worker struct {
	Verdict

	recent      tally // a moving sum of the worker's outcomes
	lastFailure time.Time
	counted     population // the worker's part of Monitor.peers

	failing     bool
	quarantined bool
	before      tally // Monitor.total when the worker became a suspect
	beforeTrial tally // Monitor.total when the last trial failed
	trials      int   // trials that have started
	trialsLost  int   // trials that have failed
	probed      bool  // a probe has started
	atFault     bool  // see Worker.Blame
	lastTrial   time.Time
	delay       time.Duration // from lastTrial to the next trial
}

// State returns the worker's state for display. A failing worker is shown as a suspect only after it
// has failed a trial, because short streaks are common.
func (w *Worker) State() State {
	switch {
	case w.quarantined:
		return Quarantined
	case w.Restricted && w.trialsLost > 0:
		return Suspect
	}
	return Healthy
}

// A Monitor decides which failing workers are broken. It is an outlier detector: a worker is
// quarantined only if it fails a task that succeeds elsewhere. The zero value is ready to use.
type Monitor struct {
	total tally      // the outcomes on workers that were not failing
	peers population // the workers that accept tasks
}

// A population sums up the states of workers.
type population struct {
	workers, failing int
	evidence         tally
}

// SetFailing reports whether the worker's [Streak] has reached the limit. It is idempotent.
func (m *Monitor) SetFailing(w *Worker, failing bool, now time.Time) {
	switch {
	case failing == w.failing:
	case failing:
		w.failing = true
		m.suspect(w, now)
	case w.quarantined: // forget the failures, because they were not the tasks' fault
		*w = Worker{counted: w.counted}
	default:
		*w = Worker{recent: w.recent, lastFailure: w.lastFailure, counted: w.counted}
	}
}

// suspect starts collecting evidence about a failing worker.
func (m *Monitor) suspect(w *Worker, now time.Time) {
	w.before, w.trials, w.trialsLost, w.lastTrial, w.delay = m.total, 0, 0, now, firstTrialDelay
	w.probed, w.atFault = false, false
}

// Quarantine quarantines a worker. A new master calls it to adopt its predecessor's decision.
func (w *Worker) Quarantine(now time.Time) {
	w.failing, w.quarantined, w.lastTrial, w.delay = true, true, now, firstProbeDelay
}

// Observe counts the outcomes of attempts on a worker.
func (m *Monitor) Observe(w *Worker, succeeded, failed int, now time.Time) {
	outcomes := tally{float64(succeeded), float64(failed)}
	keep := math.Pow(1-1./recentOutcomes, outcomes.succeeded+outcomes.failed)
	w.recent = tally{keep * w.recent.succeeded, keep * w.recent.failed}.plus(outcomes)
	if failed > 0 {
		if now.Sub(w.lastFailure) > recentFor {
			w.recent.failed = outcomes.failed
		}
		w.lastFailure = now
	}
	if !w.failing {
		m.total = m.total.plus(outcomes)
	}
}

// BeginTrial records that the worker was assigned its trial, and delays the next trial.
func (w *Worker) BeginTrial(now time.Time) {
	most := maxTrialDelay
	if w.quarantined {
		most = maxProbeDelay
	}
	w.Trial, w.trials, w.lastTrial, w.delay = false, w.trials+1, now, min(2*w.delay, most)
	w.probed = w.probed || w.Probe
}

// TrialFailed records that the worker has failed a trial. A successful trial needs no call, because
// it ends the worker's streak.
func (m *Monitor) TrialFailed(w *Worker) {
	if w.failing {
		w.trialsLost, w.beforeTrial = w.trialsLost+1, m.total
	}
}

// Blame records that the task of a failed trial has succeeded on another worker. A failed probe that cannot run
// again also counts, because no better evidence exists for such tasks.
func (w *Worker) Blame() { w.atFault = w.failing }

// MayRisk reports whether a task that cannot be repeated may be the worker's trial. Such a task
// fails permanently, so it replaces a probe only at the longest interval.
func (w *Worker) MayRisk(now time.Time) bool {
	return !w.Probe || now.Sub(w.lastTrial) >= maxProbeDelay
}

// Count updates the worker's part in the comparison with its peers. Only workers that accept tasks take part.
// Call Count after every change of the worker, and at [Worker.EvidenceExpires].
func (m *Monitor) Count(w *Worker, acceptsTasks bool, now time.Time) {
	var p population
	if acceptsTasks {
		if p = (population{workers: 1, evidence: w.evidence(now)}); w.failing {
			p.failing = 1
		}
	}
	if old := w.counted; p != old {
		m.peers = population{m.peers.workers - old.workers + p.workers, m.peers.failing - old.failing + p.failing, m.peers.evidence.minus(old.evidence).plus(p.evidence)}
		w.counted = p
	}
}

// EvidenceExpires returns when the worker's failures stop counting, or the zero time if none count.
func (w *Worker) EvidenceExpires() time.Time {
	if w.counted.evidence.failed == 0 {
		return time.Time{}
	}
	return w.lastFailure.Add(recentFor + 1)
}

// IsFailing reports whether the worker needs a [Verdict]. Other workers have the zero Verdict.
func (w *Worker) IsFailing() bool { return w.failing }

// Assess updates the [Verdict] of a failing worker that accepts tasks. It returns when the worker's next
// trial becomes due, or the zero time.
func (m *Monitor) Assess(w *Worker, now time.Time) (next time.Time) {
	if !w.failing {
		return next
	}
	m.judge(w, m.tasksFail(w), 2*m.peers.failing > m.peers.workers, now)
	if w.Restricted && !w.Trial {
		next = w.lastTrial.Add(w.delay)
	}
	return next
}

// Brakes reports whether the worker must stop starting tasks when its [Streak] reaches the limit.
func (m *Monitor) Brakes(w *Worker) bool { return !w.failing && !m.tasksFail(w) }

// tasksFail reports whether the worker's peers fail often.
func (m *Monitor) tasksFail(w *Worker) bool {
	peers := m.peers.evidence.minus(w.counted.evidence)
	return peers.failed >= minFaulty && peers.failed >= faultyShare*(peers.failed+peers.succeeded)
}

// evidence returns the worker's recent outcomes, if they are evidence about the tasks.
func (w *Worker) evidence(now time.Time) tally {
	switch {
	case w.failing:
		return tally{}
	case w.recent.failed > 0 && now.Sub(w.lastFailure) > recentFor:
		return tally{succeeded: w.recent.succeeded}
	}
	return w.recent
}

// judge sets the verdict of a failing worker. The tasksFail parameter is true if its peers fail
// often, and mostFail is true if most workers are failing.
func (m *Monitor) judge(w *Worker, tasksFail, mostFail bool, now time.Time) {
	peers := m.total.minus(w.before)
	looksBroken := peers.succeeded >= successesToQuarantine*(1+peers.failed) && float64(w.trialsLost) > min(peers.failed, 1) &&
		m.total.succeeded-w.beforeTrial.succeeded >= successesAfterTrial
	switch {
	case w.quarantined:
	case tasksFail:
		m.suspect(w, now)
		w.Verdict = Verdict{}
		return
	case mostFail && peers.succeeded < successesPerTrial:
		w.Verdict = Verdict{}
		return
	case looksBroken && w.atFault:
		w.Quarantine(now)
	}
	isEarned := float64(w.trials) <= min(peers.failed, 1) && peers.succeeded >= successesPerTrial*float64(1+w.trials)
	isEarly := !w.quarantined && w.trials == w.trialsLost && (isEarned || looksBroken && !w.probed)
	w.Verdict = Verdict{
		Restricted: true,
		Trial:      isEarly || !now.Before(w.lastTrial.Add(w.delay)),
		Probe:      w.quarantined || looksBroken || w.trials >= chargedTrials,
	}
}
