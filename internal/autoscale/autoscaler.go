// Package autoscale starts workers while tasks wait that those workers could run. The workers exit
// by themselves when they are idle.
//
// An [Autoscaler] manages one pool of identical workers. In each round it reads the pool's state,
// asks the pure [policy] for a plan, and executes the plan through a [Provider].
//
// # The maximum
//
// Every worker needs a ticket (see [records.Ticket]), and the autoscaler creates the ticket before it
// starts the worker. The pool's size is the number of tickets plus the registered workers that have
// lost theirs. A restarted autoscaler therefore counts the workers that are still starting, and a
// worker that arrives after the autoscaler gave up on it cannot join. A lock admits one autoscaler per
// pool and fences its writes.
package autoscale

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Config configures an Autoscaler. No field has a default.
type Config struct {
	Coordinator coordinator.Config
	Pool        string
	Min, Max    int

	Worker      task.Registration // what each worker offers
	WorkingTime time.Duration     // the time from a worker's registration to its deadline; 0 means unlimited

	Interval     time.Duration // the pause between two rounds
	IdleTimeout  time.Duration // queued jobs are cancelled after this long without waiting tasks
	StartTimeout time.Duration // how long a started worker may take to register

	Provider  Provider
	Startable func(context.Context, task.Registration) (placement.Startable, error)
	Log       zerolog.Logger
}

// template returns the registration that a worker would have if it joined at the given time.
func (c *Config) template(now time.Time) task.Registration {
	w := c.Worker
	if c.WorkingTime > 0 {
		w.Deadline = now.Add(c.WorkingTime)
	}
	return w
}

// An Autoscaler manages one pool of workers.
type Autoscaler struct {
	cfg Config

	// These fields are owned by Run.
	policy   *policy
	problem  string // the last round's error, which is logged only once
	hasUnfit bool   // the last round found tasks that the pool cannot run
	failure  string // why the last worker failed
	failedAt time.Time
	basis    bindingBasis // of the binding in cfg.Worker
	boundAt  time.Time    // when a worker last had that binding

	mu       sync.Mutex // protects the fields below
	size     poolSize
	failures int
}

// New returns an Autoscaler. Call [Autoscaler.Run] once.
func New(cfg Config) *Autoscaler { return &Autoscaler{cfg: cfg} }

// Run manages the pool until ctx is done, and reconnects as necessary. Before it returns, it releases
// the workers that have no idle timeout. All workers finish their tasks.
func (a *Autoscaler) Run(ctx context.Context) error {
	a.policy = newPolicy(&a.cfg)
	for {
		s, err := coordinator.Connect(ctx, a.cfg.Coordinator)
		if err == nil {
			err = a.lead(ctx, s)
			_ = s.Close()
		}
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, coordinator.ErrNoAuth) {
			return err
		}
		a.report(err)
		_ = async.Sleep(ctx, a.cfg.Interval)
	}
}

// releaseTimeout limits the clean-up when the autoscaler stops.
const releaseTimeout = 10 * time.Second

// lead acquires the pool's lock, and runs rounds until it loses the lock or ctx is done.
func (a *Autoscaler) lead(ctx context.Context, s *coordinator.Session) error {
	if err := createWithParents(ctx, s, records.TicketDir(a.cfg.Pool)); err != nil {
		return err
	}
	lock, err := s.Acquire(ctx, coordinator.LockRequest{Path: records.TicketLockPath(a.cfg.Pool), NoWait: true})
	if errors.Is(err, coordinator.ErrLockHeld) {
		a.cfg.Log.Info().Msg("another autoscaler manages this pool; waiting until it stops")
		lock, err = s.Lock(ctx, records.TicketLockPath(a.cfg.Pool))
	}
	if err != nil {
		return err
	}
	a.cfg.Log.Info().Int("min", a.cfg.Min).Int("max", a.cfg.Max).Msg("autoscaler active")
	defer a.setSize(poolSize{})
	var status []byte
	for {
		if err := a.round(ctx, s, lock); ctx.Err() == nil {
			a.report(err)
			status = a.publishStatus(ctx, lock, status)
		}
		select {
		case <-time.After(a.cfg.Interval):
		case <-lock.Context().Done():
			return context.Cause(lock.Context())
		case <-ctx.Done():
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
			defer cancel()
			a.report(errors.Join(a.writeStatus(ctx, lock, nil), a.releasePermanent(ctx, s, lock)))
			return nil
		}
	}
}

func createWithParents(ctx context.Context, s *coordinator.Session, at string) error {
	if _, exists, err := s.Exists(ctx, at); exists || err != nil {
		return err
	}
	if parent := path.Dir(at); parent != "/" {
		if err := createWithParents(ctx, s, parent); err != nil {
			return err
		}
	}
	if _, err := s.Create(ctx, at, nil, coordinator.Persistent); !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	return nil
}

// report logs an error unless it repeats the previous one. A nil error ends the repetition.
func (a *Autoscaler) report(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != a.problem && err != nil {
		a.cfg.Log.Warn().Err(err).Msg("cannot scale the pool; retrying")
	}
	a.problem = text
}

// round reads the pool's state and executes one plan.
func (a *Autoscaler) round(ctx context.Context, s *coordinator.Session, lock *coordinator.Lock) error {
	members, err := a.readMembers(ctx, s)
	if err == nil {
		err = a.followBinding(ctx, s, members, time.Now())
	}
	if err != nil {
		return err
	}
	var waiting *placement.Startable
	startable, masterErr := a.cfg.Startable(ctx, a.cfg.template(time.Now()))
	if masterErr == nil {
		waiting = &startable
		if startable.Unfit > 0 && !a.hasUnfit {
			a.cfg.Log.Info().Int("tasks", startable.Unfit).Msg("starting no workers for tasks that need another queue, label, resource, handler or time limit")
		}
		a.hasUnfit = startable.Unfit > 0
	}
	p := a.policy.plan(members, waiting, time.Now())
	a.setSize(p.size)
	errs := []error{masterErr}
	for _, r := range p.revoke {
		errs = append(errs, a.revoke(ctx, lock, r))
	}
	for _, t := range p.start {
		t.Nonce = uuid.NewString()[:8]
		if started, err := a.start(ctx, lock, t); !started {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(errs...)
}

// readMembers returns the pool's tickets and registered workers. It reads in the order in which a
// worker progresses: job, ticket, registration. A worker that joins meanwhile is thus never taken
// for one that has failed or left.
func (a *Autoscaler) readMembers(ctx context.Context, s *coordinator.Session) ([]member, error) {
	tickets, err := a.listTickets(ctx, s)
	if err != nil {
		return nil, err
	}
	var jobs []Job
	if len(tickets) > 0 {
		if jobs, err = a.cfg.Provider.Jobs(ctx, tickets); err != nil {
			return nil, err
		}
	}
	restoredAt, err := readRestoreZxid(ctx, s)
	if err != nil {
		return nil, err
	}
	members, position := make([]member, len(tickets)), make(map[records.Ticket]int)
	var reads []coordinator.Read
	for _, t := range tickets {
		reads = append(reads, coordinator.ReadData(t.Path()))
	}
	for i, got := range s.ReadEach(ctx, reads) {
		if got.Err != nil {
			return nil, got.Err
		}
		members[i], position[tickets[i]] = member{Ticket: tickets[i], hasTicket: true, joined: got.Stat.Version > 0, job: jobs[i]}, i
		members[i].restored = got.Stat.Czxid <= restoredAt
	}

	instances, _, err := s.Children(ctx, task.AssignPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, err
	}
	reads = nil
	instances = slices.DeleteFunc(instances, func(name string) bool { return !strings.HasPrefix(name, a.cfg.Pool+"-") })
	for _, name := range instances {
		reads = append(reads, coordinator.ReadData(task.WorkerPath(name)), coordinator.ReadData(task.AssignmentsPath(name)))
	}
	for got := s.ReadEach(ctx, reads); len(got) > 0; got, instances = got[2:], instances[1:] {
		registration, assignments := got[0], got[1]
		for _, g := range got[:2] {
			if g.Err != nil && !errors.Is(g.Err, coordinator.ErrNoNode) {
				return nil, g.Err
			}
		}
		if registration.Err != nil && assignments.Stat.NumChildren > 0 { // A disconnected worker may still run its tasks.
			name := task.InstanceName(instances[0])
			if i := slices.IndexFunc(members, func(m member) bool { return m.WorkerName() == name }); i >= 0 {
				members[i].registered = true
			}
		}
		w := task.ParseRegistration(registration.Bytes)
		t, ok := records.ParseTicket(w.Ticket)
		if !ok || t.Pool != a.cfg.Pool {
			continue
		}
		if _, ok := position[t]; !ok {
			position[t], members = len(members), append(members, member{Ticket: t})
		}
		m := &members[position[t]]
		m.joined, m.registered, m.deadline, m.binding = true, true, w.Deadline, bindingOf(&w)
		m.idle = assignments.Stat.NumChildren == 0 && !w.Draining && !task.ParseDrain(assignments.Bytes).Draining
	}
	return members, nil
}

// readRestoreZxid returns the last transaction before the cluster's latest restore, or 0.
func readRestoreZxid(ctx context.Context, s *coordinator.Session) (int64, error) {
	data, stat, err := s.Get(ctx, records.RestoreLogPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	if len(records.ParseRestoreLog(data)) == 0 {
		return 0, err
	}
	return stat.Mzxid, nil
}

func (a *Autoscaler) listTickets(ctx context.Context, s *coordinator.Session) (tickets []records.Ticket, err error) {
	names, _, err := s.Children(ctx, records.TicketDir(a.cfg.Pool))
	for _, name := range names {
		if t, ok := records.ParseTicket(a.cfg.Pool + "/" + name); ok {
			tickets = append(tickets, t)
		}
	}
	return tickets, err
}

// start creates a ticket and starts its worker. A failure of the provider is logged, not returned.
func (a *Autoscaler) start(ctx context.Context, lock *coordinator.Lock, t records.Ticket) (started bool, err error) {
	if ctx.Err() != nil {
		return false, nil
	}
	ctx = context.WithoutCancel(ctx) // a ticket without a worker would count as starting until the start timeout
	write, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if _, err := lock.Multi(write, coordinator.CreateOp(t.Path(), nil, coordinator.Persistent)); err != nil {
		return false, fmt.Errorf("create the ticket of %s: %w", t.WorkerName(), err)
	}
	if err := a.cfg.Provider.Start(ctx, t); err != nil {
		return false, a.revoke(lock.Context(), lock, revocation{Ticket: t, cancel: true, failure: err.Error()})
	}
	a.cfg.Log.Info().Str("worker", t.WorkerName()).Msg("starting worker")
	return true, nil
}

// revoke deletes a ticket. If the ticket's job cannot be cancelled, the ticket stays and keeps
// counting toward the maximum.
func (a *Autoscaler) revoke(ctx context.Context, lock *coordinator.Lock, r revocation) error {
	if r.failure != "" {
		a.failure, a.failedAt = r.failure, time.Now()
		pause := a.policy.failed(r.Index, time.Now())
		a.cfg.Log.Warn().Str("worker", r.WorkerName()).Str("reason", r.failure).Stringer("backoff", pause.Round(time.Second)).Msg("worker failed")
		a.mu.Lock()
		a.failures++
		a.mu.Unlock()
	}
	if r.cancel {
		if err := a.cfg.Provider.Cancel(ctx, r.Ticket); err != nil {
			return fmt.Errorf("cancel the start of %s: %w", r.WorkerName(), err)
		}
	}
	if _, err := lock.Multi(ctx, coordinator.DeleteOp(r.Path(), coordinator.AnyVersion)); err != nil {
		return fmt.Errorf("delete the ticket of %s: %w", r.WorkerName(), err)
	}
	if r.failure == "" {
		a.cfg.Log.Info().Str("worker", r.WorkerName()).Msg("worker released")
	}
	return nil
}

// releasePermanent revokes the tickets of the workers that would otherwise never exit.
func (a *Autoscaler) releasePermanent(ctx context.Context, s *coordinator.Session, lock *coordinator.Lock) error {
	members, err := a.readMembers(ctx, s)
	for _, m := range members {
		if m.Permanent && m.hasTicket {
			err = errors.Join(err, a.revoke(ctx, lock, revocation{Ticket: m.Ticket, cancel: m.isCancellable()}))
		}
	}
	return err
}

func (a *Autoscaler) setSize(size poolSize) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.size = size
}

// Metrics returns the handler of GET /metrics.
func (a *Autoscaler) Metrics() http.Handler {
	return metrics.Handler(func(_ context.Context, p *metrics.Page) {
		a.mu.Lock()
		defer a.mu.Unlock()
		p.Metric("mw_autoscale_workers", metrics.Gauge, "Workers of the pool, by state. 0 while another autoscaler manages the pool.")
		p.Value(float64(a.size.starting), "pool", a.cfg.Pool, "state", "starting")
		p.Value(float64(a.size.running), "pool", a.cfg.Pool, "state", "running")
		p.Metric("mw_autoscale_failures_total", metrics.Counter, "Workers that did not start or that exited with an error.")
		p.Value(float64(a.failures), "pool", a.cfg.Pool)
	})
}
