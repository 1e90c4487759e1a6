package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/crew"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// candidate is a master over one session: the board, and what feeds it. It stands by and
// leads by turns; the loop of either role owns the board.
type candidate struct {
	m *Master
	s *coordinator.Session
	b *board.Board

	direct  task.Direct     // where standbys notice our death
	facts   chan fact       // from the follower; unbuffered
	answers chan []answered // from readers; has room for all open questions
	recent  journal         // moves carried out, for people
	deaths  journal         // those of them because of dead workers
	reader  reader          // of the present role
	leads   atomic.Bool     // in a term
	leisure leisure         // of the followers of workers' lists

	alarm   *time.Timer // fires when the board wants a tick; see setAlarm
	alarmAt time.Time   // what it is set to; zero: it is stopped, or has fired

	wg   sync.WaitGroup // the follower, and what each role has started
	crew crew.Crew      // for reads and writes; see start
}

// answered is a question with its answer.
type answered struct {
	question board.Question
	answer   board.Answer
}

// campaign stands by and leads until the session or ctx ends.
func (m *Master) campaign(ctx context.Context, s *coordinator.Session) error {
	following, cancel := context.WithCancel(s.Context())
	w := &candidate{
		m: m, s: s,
		b: board.New(board.Limits{
			Retention: m.cfg.Retention, Retain: m.cfg.RetainTasks, MaxLost: m.cfg.MaxLost, Knows: task.Words(),
		}, time.Now()),
		facts:   make(chan fact),
		answers: make(chan []answered, board.MaxQuestions),
		alarm:   time.NewTimer(0), crew: crew.New(),
	}
	w.alarm.Stop()
	defer w.crew.Dismiss()
	defer w.alarm.Stop()
	defer w.listen()() // until nothing of this candidate is alive
	defer w.wg.Wait()
	defer cancel()
	if err := s.EnsureTree(ctx); err != nil {
		return err
	}
	w.wg.Go(func() {
		f := &follower{s: s, facts: w.facts, dead: w.workerDead, leads: &w.leads, leisure: &w.leisure}
		f.run(following)
	})
	for {
		term, err := w.standBy(ctx)
		if err != nil {
			return err
		}
		if err := w.lead(ctx, term); !errors.Is(err, coordinator.ErrTermEnded) || s.Context().Err() != nil {
			return err
		}
	}
}

// standBy keeps the board up to date until the election is won.
//
//	fact            -> board
//	answer          -> board
//	alarm           -> board
//	then            -> board's questions to readers
//	elected         -> return the term
//	another tree    -> return errReplaced
//	ctx, session    -> return why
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
		c.ask(campaigning, c.b.Questions())
		c.b.TakeNews()
		c.setAlarm()
		select {
		case e := <-elected:
			return c.won(ctx, e)
		case is := <-c.facts:
			is(c.b)
		case some := <-c.answers:
			c.answered(some)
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

// errReplaced: what the board knows is of a tree that is gone.
var errReplaced = fmt.Errorf("%w: the tree was deleted, perhaps made again", errNewSession)

// election is how a campaign ended.
type election struct {
	term *coordinator.Term
	err  error
}

// runForMaster waits for the election in the background, or for the death of the active
// master. The channel has room for the one result.
func (c *candidate) runForMaster(ctx context.Context) <-chan election {
	record := task.Term{Master: c.m.advertised, Version: c.m.cfg.Version, Role: c.m.cfg.Coordinator.Role.String(), Knows: task.Words(), Direct: c.direct}
	elected := make(chan election, 1)
	c.wg.Go(func() {
		term, err := c.s.CampaignAs(ctx, record)
		elected <- election{term, err}
	})
	c.wg.Go(func() { c.s.DeposeDead(ctx, record, c.masterDead) })
	return elected
}

// won returns the term of an election, unless it came too late to be used.
func (c *candidate) won(ctx context.Context, e election) (*coordinator.Term, error) {
	if e.err == nil && ctx.Err() != nil {
		c.resign(e.term)
		return nil, context.Cause(ctx)
	}
	return e.term, e.err
}

// resignTime bounds how long a resignation may take. If it fails, the end of the session
// does the same.
const resignTime = time.Second

func (c *candidate) resign(term *coordinator.Term) error {
	ctx, cancel := context.WithTimeout(c.s.Context(), resignTime)
	defer cancel()
	return term.Resign(ctx)
}

// askTogether is how many questions are put together at most.
const askTogether = 128

// ask has questions answered in the background. When ctx ends, the answers are errors.
func (c *candidate) ask(ctx context.Context, questions []board.Question) {
	r := c.reader
	for some := range slices.Chunk(questions, askTogether) {
		c.start(func() { r.answerAll(ctx, some, c.answers) })
	}
}

// start runs a read or a write in the background. campaign waits for it in the end.
func (c *candidate) start(job func()) {
	c.wg.Add(1)
	c.crew.Go(func() {
		defer c.wg.Done()
		job()
	})
}

func (c *candidate) answered(some []answered) {
	for i := range some {
		c.b.Answered(some[i].question, some[i].answer)
	}
	recycle(some)
}

// setAlarm sets the alarm to when the board wants a tick. In most rounds that has not changed.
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

// logStandingBy says who leads, if somebody does.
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
