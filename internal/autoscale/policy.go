package autoscale

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

const (
	// The backoff after a failure doubles from minBackoff to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = 2 * time.Minute

	// rejoinTime is how long a worker may take to register again after it has lost its session, if the
	// provider cannot see its process.
	rejoinTime = 5 * time.Second

	maxStartsPerRound = 20
)

// A member is a worker of the pool, from the creation of its ticket until both the ticket and the
// registration are gone.
type member struct {
	records.Ticket
	hasTicket  bool
	restored   bool // the ticket comes from a backup
	job        Job
	joined     bool // the worker has registered at some time
	registered bool
	idle       bool      // the worker accepts tasks and has none
	deadline   time.Time // see [task.Registration].Deadline
	binding    *binding  // nil without a registration
}

// isCancellable reports whether the job must be cancelled together with the ticket. The job of a restored
// ticket may be a worker of the original cluster. Otherwise, its worker exits for lack of a ticket.
func (m member) isCancellable() bool { return !m.joined && !m.restored }

// A phase holds the properties of a member whose duration matters.
type phase struct{ queued, joined, registered bool }

type timedPhase struct {
	phase
	since time.Time
}

// A plan lists the actions of one round.
type plan struct {
	revoke []revocation
	start  []records.Ticket // without nonces
	size   poolSize
}

type revocation struct {
	records.Ticket
	cancel  bool   // the provider must cancel the job
	failure string // why the worker has failed, or ""
}

type poolSize struct{ starting, running int }

// A policy decides which workers to start and which to give up. It does no I/O and reads no clock.
type policy struct {
	cfg *Config

	phases     map[records.Ticket]timedPhase
	lastNeeded int       // the number of workers that the previous round was short of
	lastDemand time.Time // when tasks were last waiting, or might have been

	backoff  time.Duration // 0 if a worker has joined since the last failure
	retryAt  time.Time
	failedAt map[int]time.Time // by index
}

func newPolicy(cfg *Config) *policy { return &policy{cfg: cfg, failedAt: make(map[int]time.Time)} }

// plan returns the actions for the pool's current members. The waiting parameter is nil if the master
// has not answered.
func (p *policy) plan(members []member, waiting *placement.Startable, now time.Time) (next plan) {
	if waiting == nil || len(waiting.Groups) > 0 || p.lastDemand.IsZero() {
		p.lastDemand = now
	}
	p.trackPhases(members, now)
	var spare []task.Registration
	permanent := 0
	for _, m := range members {
		if r, ok := p.revocationOf(m, permanent, now); ok {
			next.revoke = append(next.revoke, r)
			continue
		}
		if m.Permanent && m.hasTicket {
			permanent++
		}
		// An idle worker counts as capacity even if it turns out not to take the tasks. More workers of
		// its kind would not take them either.
		w := p.cfg.template(now)
		if m.joined {
			w.Deadline = m.deadline
			next.size.running++
		} else {
			next.size.starting++
		}
		if !m.joined || m.idle {
			spare = append(spare, w)
		}
	}
	// A worker may have registered just before its ticket was deleted. Only the next round can count it.
	if len(next.revoke) > 0 {
		return next
	}

	room, needed := max(0, p.cfg.Max-len(members)), 0
	if waiting != nil {
		needed = placement.WorkersNeeded(waiting.Groups, spare, p.cfg.template(now), now, room)
	}
	// Tasks must wait for two rounds, because every task waits briefly even if a worker is free.
	n := min(max(min(needed, p.lastNeeded), p.cfg.Min-permanent), room, maxStartsPerRound)
	p.lastNeeded = needed
	switch {
	case p.backoff == 0:
	case now.Before(p.retryAt) || next.size.starting > 0:
		n = 0
	default:
		n = min(n, 1) // one worker tests whether the problem is over
	}
	for i, index := range p.freeIndexes(members, n) {
		next.start = append(next.start, records.Ticket{Pool: p.cfg.Pool, Index: index, Permanent: permanent+i < p.cfg.Min})
	}
	return next
}

// trackPhases records since when each member has been in its phase. A newly joined worker ends the backoff.
func (p *policy) trackPhases(members []member, now time.Time) {
	phases := make(map[records.Ticket]timedPhase, len(members))
	for _, m := range members {
		current, before := phase{m.job.State == Queued, m.joined, m.registered}, p.phases[m.Ticket]
		if m.joined && !before.joined {
			p.backoff, p.retryAt = 0, time.Time{}
			delete(p.failedAt, m.Index)
		}
		if before.phase != current || before.since.IsZero() {
			before = timedPhase{current, now}
		}
		phases[m.Ticket] = before
	}
	p.phases = phases
}

// revocationOf reports whether a member's ticket must be deleted. The permanent parameter is the
// number of permanent members that are kept so far.
func (p *policy) revocationOf(m member, permanent int, now time.Time) (r revocation, ok bool) {
	r = revocation{Ticket: m.Ticket, cancel: m.isCancellable()}
	age := now.Sub(p.phases[m.Ticket].since)
	switch {
	case !m.hasTicket:
		return r, false
	case m.Permanent && permanent >= p.cfg.Min:
		return r, true
	case m.registered:
		return r, false
	case m.job.State == Failed, m.job.State == Finished && !m.joined:
		r.cancel, r.failure = false, cmp.Or(m.job.Detail, "the worker exited before it registered")
		return r, true
	case m.joined:
		return r, m.job.State == Finished || m.job.State == Unknown && age >= rejoinTime
	case m.job.State == Queued:
		return r, !m.Permanent && now.Sub(p.lastDemand) >= p.cfg.IdleTimeout
	}
	r.failure = "the worker did not register within " + p.cfg.StartTimeout.String()
	return r, age >= p.cfg.StartTimeout
}

// freeIndexes returns n unused indexes. Those that have failed most recently come last, because an
// index may stand for a broken machine.
func (p *policy) freeIndexes(members []member, n int) (free []int) {
	if n <= 0 {
		return nil
	}
	used := make(map[int]bool)
	for _, m := range members {
		used[m.Index] = true
	}
	for index := 1; index <= p.cfg.Max; index++ {
		if !used[index] {
			free = append(free, index)
		}
	}
	slices.SortStableFunc(free, func(i, j int) int { return p.failedAt[i].Compare(p.failedAt[j]) })
	return free[:n]
}

// failed records a worker's failure, and returns the time until the next start. Failures during a
// backoff do not extend it.
func (p *policy) failed(index int, now time.Time) time.Duration {
	p.failedAt[index] = now
	if !now.Before(p.retryAt) {
		p.backoff = min(max(2*p.backoff, minBackoff), maxBackoff)
		p.retryAt = now.Add(p.backoff)
	}
	return p.retryAt.Sub(now)
}
