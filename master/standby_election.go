package master

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// A candidate is a master's state for one ZooKeeper session: the scheduler ([board.Board]) and its
// inputs. A candidate alternates between the standby and leader roles, and the event loop of the
// current role owns the board.
type candidate struct {
	m *Master
	s *coordinator.Session
	b *board.Board

	blobs *blobstore.Service

	direct    task.Direct       // the address at which standbys detect this master's death
	updates   chan update       // from the watcher; unbuffered
	answers   chan []readResult // from readers; buffered for all reads in flight
	recent    moveJournal       // recently executed moves, for display
	deaths    moveJournal       // the recent moves that recovered tasks from dead workers
	reader    reader            // the reader for the current role
	leads     atomic.Bool       // true during a term
	standbys  standbyList       // the standbys that watch this master
	debouncer *debouncer        // delays the listing of workers' assignments

	heartbeats heartbeatSender

	// silentMaster is the endpoint of the last master that failed a challenge. The next term takes it.
	silentMaster atomic.Pointer[task.Direct]

	alarm   *time.Timer // fires when the board needs a Tick; see setAlarm
	alarmAt time.Time   // the alarm's deadline; zero if it is stopped or has fired

	wg   sync.WaitGroup // the watcher and all goroutines that either role starts
	pool async.Pool     // runs reads and writes; see start
}

// A readResult pairs a read request from the scheduler with its result.
type readResult struct {
	question board.Question
	answer   board.Answer
}

// campaign alternates between standby and leader until the session ends or ctx is done.
func (m *Master) campaign(ctx context.Context, s *coordinator.Session) error {
	if err := inventory.CheckMasterRelease(ctx, s, m.cfg.Coordinator.Servers, m.log); err != nil {
		return err
	}
	following, cancel := context.WithCancel(s.Context())
	c := &candidate{
		m: m, s: s, blobs: blobstore.NewService(s, m.log),
		b: board.New(board.Limits{
			MaxWaiting: m.cfg.MaxWaiting, MaxWaitingBytes: m.cfg.MaxWaitingBytes, NoHistory: m.cfg.history().Age == 0,
			Retention: m.cfg.Retention, Retain: m.cfg.RetainTasks,
			MaxLost: m.cfg.MaxLost, Knows: task.Words(),
		}, time.Now()),
		updates: make(chan update),
		answers: make(chan []readResult, board.MaxQuestions),
		alarm:   time.NewTimer(0),
		pool:    async.NewPool(),

		standbys:   standbyList{log: m.log},
		debouncer:  newDebouncer(),
		heartbeats: heartbeatSender{s: s},
	}
	c.alarm.Stop()
	defer c.pool.Close()
	defer c.alarm.Stop()
	defer c.listen(following)() // closes the port last, after all goroutines of this candidate have exited
	defer c.wg.Wait()
	defer cancel()
	if err := s.EnsureTree(ctx); err != nil {
		return err
	}
	if err := m.prepareAccounts(ctx, s); err != nil {
		return err
	}
	if m.cfg.Coordinator.Identities != nil { // Without access files, the first client creates the key.
		if _, err := seal.EnsureEnvironmentKey(ctx, s); err != nil && ctx.Err() == nil {
			m.log.Warn().Err(err).Msg("cannot create the environment key")
		}
	}
	if m.cfg.DefaultStore != "" {
		if err := c.blobs.UseDefault(ctx, m.cfg.DefaultStore); err != nil && ctx.Err() == nil {
			m.log.Warn().Err(err).Msg(`cannot create the blob store; set a writable MW_DATA, or run "mw store set"`)
		}
	}
	c.blobs.Servers, c.blobs.Passive = m.cfg.Coordinator.Servers, m.cfg.PassiveStore
	m.blobs.Store(c.blobs)
	c.wg.Go(func() { c.blobs.Run(following, c.direct) })
	c.wg.Go(func() {
		f := &watcher{s: s, updates: c.updates, dead: newWorkerMonitor(c).awaitDeath, leads: &c.leads, debouncer: c.debouncer}
		f.specsRead = c.indexSpecs
		f.run(following)
	})
	for {
		term, err := c.standBy(ctx)
		if err != nil {
			return err
		}
		if err := c.lead(ctx, term); !errors.Is(err, coordinator.ErrTermEnded) || s.Context().Err() != nil {
			return err
		}
	}
}

// standBy keeps the board up to date until this master wins the election.
//
//	update, answer, alarm   -> apply to the board, then start its reads
//	elected                 -> return the term
//	root znode replaced     -> return errReplaced
//	ctx done, session lost  -> return the cause
func (c *candidate) standBy(ctx context.Context) (*coordinator.Term, error) {
	c.b.StandBy()
	c.reader = reader{s: c.s}
	c.logStandingBy(ctx)
	campaigning, cancel := context.WithCancel(c.s.Context())
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	elected := c.runForMaster(campaigning)
	for {
		c.b.Tick(time.Now())
		c.startReads(campaigning, c.b.Questions())
		c.b.TakeNews()
		c.setAlarm()
		select {
		case e := <-elected:
			return c.won(ctx, e)
		case apply := <-c.updates:
			apply(c.b)
		case some := <-c.answers:
			c.applyAnswers(some)
		case view := <-c.m.views:
			view <- c.view(roleStandby, 0)
		case <-c.alarm.C:
			c.alarmAt = time.Time{}
		}
		if c.b.Replaced() {
			return nil, errReplaced
		}
	}
}

// errReplaced means that a root znode was deleted, which invalidates the scheduler's state.
var errReplaced = fmt.Errorf("%w: a root znode was deleted or recreated", errNewSession)

// An election is the result of a campaign.
type election struct {
	term *coordinator.Term
	err  error
}

// runForMaster campaigns in the background, and forces a takeover if the active master dies or goes
// silent. The returned channel is buffered and receives one result.
func (c *candidate) runForMaster(ctx context.Context) <-chan election {
	record := task.Term{Master: c.m.advertised, Version: c.m.cfg.Version, Role: c.m.cfg.Coordinator.Role.String(), Knows: task.Words(), Direct: c.direct}
	record.Heartbeats = c.sendsHeartbeats()
	elected := make(chan election, 1)
	c.wg.Go(func() {
		term, err := c.s.CampaignAs(ctx, record)
		elected <- election{term, err}
	})
	c.wg.Go(func() { c.s.DeposeDead(ctx, record, c.awaitMasterFailure) })
	return elected
}

// won returns the term from a finished election, or the election's error. If ctx is already done,
// it resigns the term instead of returning it.
func (c *candidate) won(ctx context.Context, e election) (*coordinator.Term, error) {
	if e.err == nil && ctx.Err() != nil {
		c.resign(e.term)
		return nil, context.Cause(ctx)
	}
	return e.term, e.err
}

// resignTimeout limits how long a resignation may take. If it fails, closing the session has the
// same effect.
const resignTimeout = time.Second

func (c *candidate) resign(term *coordinator.Term) error {
	ctx, cancel := context.WithTimeout(c.s.Context(), resignTimeout)
	defer cancel()
	return term.Resign(ctx)
}

// readBatch is the maximum number of read requests ([board.Question]) in one batch.
const readBatch = 128

// startReads executes the scheduler's read requests in the background. After ctx is done, their
// results are errors.
func (c *candidate) startReads(ctx context.Context, questions []board.Question) {
	r := c.reader
	for some := range slices.Chunk(questions, readBatch) {
		c.start(func() { r.answerAll(ctx, some, c.answers) })
	}
}

// start runs a read or write job in the background. [Master.campaign] waits for all jobs before it
// returns.
func (c *candidate) start(job func()) {
	c.wg.Add(1)
	c.pool.Go(func() {
		defer c.wg.Done()
		job()
	})
}

func (c *candidate) applyAnswers(some []readResult) {
	for i := range some {
		c.b.Answered(some[i].question, some[i].answer)
	}
	recycle(some)
}

// setAlarm sets the timer to the scheduler's next wake-up time. It leaves the timer alone if that
// time is unchanged, which is the common case.
func (c *candidate) setAlarm() {
	switch at := c.b.Alarm(); {
	case at.Equal(c.alarmAt):
	case at.IsZero():
		c.alarmAt = at
		c.alarm.Stop()
	default:
		c.alarmAt = at
		c.alarm.Reset(time.Until(at))
	}
}

// logStandingBy logs the current leader, if there is one.
func (c *candidate) logStandingBy(ctx context.Context) {
	data, stat, err := c.s.Get(ctx, task.MasterPath)
	switch {
	case err != nil || stat.EphemeralOwner == c.s.ID():
	case string(data) == c.m.advertised:
		c.m.log.Info().Str("session", fmt.Sprintf("0x%x", uint64(stat.EphemeralOwner))).
			Msg("standing by until a former session of this master expires, which holds /master")
	default:
		c.m.log.Info().Str("peer", string(data[:min(len(data), 100)])).Msg("standing by")
	}
}

// listen opens the port for direct connections, through which standbys detect this master's death.
// A closed port signals death, so call closePort only after all of the candidate's goroutines have
// exited.
func (c *candidate) listen(ctx context.Context) (closePort func()) {
	l, err := direct.ListenAs(c.m.cfg.Advertise, c.s.LocalAddr(), c.s.ServerAddr(), c.m.cfg.Ports)
	if err != nil {
		c.m.log.Info().Err(err).Msg("cannot listen for direct connections: standbys detect this master's death only when its session expires")
		return func() {}
	}
	l.SetInstance(c.s.Name())
	c.direct = l.Record()
	if c.m.cfg.Advertise == "" {
		c.wg.Go(func() { l.FollowServer(ctx, c.s) })
	}
	stop := c.serveQueries(l)
	return func() {
		stop()
		l.Close()
	}
}

// sendsHeartbeats reports whether standbys can monitor this master.
func (c *candidate) sendsHeartbeats() bool { return c.direct != task.Direct{} }

// awaitMasterFailure returns nil when the master of the given term is dead or silent.
func (c *candidate) awaitMasterFailure(ctx context.Context, active task.Term) error {
	if !active.Heartbeats {
		return c.awaitMasterDeath(ctx, active)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	watching, stop := context.WithCancel(ctx)
	defer stop()
	detector := newSilenceDetector(c.s, &c.m.briefTerms)
	wg.Go(func() { receiveHeartbeats(watching, c.transportTo(active.Direct), detector.heartbeat) })
	wg.Go(func() {
		if c.awaitMasterDeath(watching, active) == nil {
			stop()
		}
	})
	if detector.await(watching) == nil {
		c.m.log.Warn().Str("peer", active.Master).Msg("active master is silent: it sends no heartbeats and has not answered a challenge")
		c.silentMaster.Store(&active.Direct)
	}
	return context.Cause(ctx)
}

// transportTo returns an HTTP transport to another master or a worker.
func (c *candidate) transportTo(at task.Direct) http.RoundTripper {
	return direct.Transport(at, direct.Addrs(at, c.s.LocalAddr(), c.m.cfg.Coordinator.Servers)...)
}

// awaitMasterDeath blocks until the master of the given term is certainly dead, or ctx is done.
// It runs in a goroutine of the session, which can outlive the wait for c.wg, so it must not add to c.wg.
func (c *candidate) awaitMasterDeath(ctx context.Context, active task.Term) error {
	if active.Direct == (task.Direct{}) {
		return errNoDirect
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	announcing, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() { c.announceStandby(announcing, active.Direct) })
	return c.awaitDeath(ctx, active.Session, active.Direct, func(err error) {
		if err == nil {
			c.m.log.Info().Str("peer", active.Master).Msg("watching the active master")
			return
		}
		if errors.Is(err, direct.ErrSilent) { // Failed reconnects are reported later.
			return
		}
		c.m.masterUnreachable.Do(func() {
			consequence := "if it dies, the takeover waits until its session expires"
			if active.Heartbeats {
				consequence = "checking it through the servers instead, with two writes every few seconds"
			}
			c.m.log.Warn().Str("peer", active.Master).Str("addr", active.Direct.Addr).Err(err).
				Msg("active master cannot be reached directly: " + consequence)
		})
	})
}

var (
	errNoDirect     = errors.New("master: the active master does not accept direct connections")
	errOtherMachine = errors.New("the peer advertises a loopback address, but runs on another machine")
)

// awaitDeath calls direct.AwaitDeath. It fails instead if the peer runs on another machine and
// advertises a loopback address, because that address would reach the wrong machine.
func (c *candidate) awaitDeath(ctx context.Context, instance string, at task.Direct, report func(error)) error {
	if !direct.IsHere(at.Addr, c.s.LocalAddr()) {
		report(errOtherMachine)
		return errOtherMachine
	}
	return direct.AwaitDeath(ctx, at, instance, report)
}
