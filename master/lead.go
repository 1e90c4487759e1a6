package master

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/history"
	"github.com/mwqueue/mw/master/keys"
	"github.com/rs/zerolog"
)

const (
	multisMax   = 8   // multis being written at a time
	multisEager = 2   // with fewer, a multi is sent even if it is short
	takenMax    = 512 // facts, answers and outcomes taken in one round

	// handOverTime bounds how long a master that is stopped waits for the writes it has
	// begun.
	handOverTime = 2 * time.Second
)

// leader is one term of a master.
type leader struct {
	*candidate
	term    *coordinator.Term
	writer  writer
	history *history.History // one goroutine at a time
	log     zerolog.Logger

	ready    []board.Move // not yet sent
	writing  int          // multis
	retiring bool         // the history is at work, beside them
	written  chan written // from the goroutines of both; has room for all

	// byHand has the units whose status is followed, because people work on them.
	byHand map[board.Unit]context.CancelFunc

	arrays map[board.Unit]following // those under way
}

// written is how a multi ended, or what the history did.
type written struct {
	outcomes []board.Outcome
	err      error
	retired  bool // it was the history
}

// lead is the master's loop for one term. It returns an error that wraps ErrTermEnded
// when another term may be had over the same session.
//
//	fact, answer    -> board
//	written         -> board
//	alarm           -> board
//	then            -> board's moves to writers, board's questions to readers
//	ctx             -> finish the multis, resign
//	term, session   -> return
func (c *candidate) lead(ctx context.Context, term *coordinator.Term) error {
	log := c.m.log.With().Int32("term", term.Number()).Logger()
	l := &leader{
		candidate: c, term: term, log: log,
		writer:  writer{term: term, s: c.s, log: log},
		written: make(chan written, multisMax+1),
		byHand:  make(map[board.Unit]context.CancelFunc),
		arrays:  make(map[board.Unit]following),
	}
	began := time.Now()
	l.history = history.New(c.s, term, log, c.m.cfg.history())
	if err := l.takeOver(); err != nil {
		return l.endTerm(err)
	}
	keeper := keys.NewKeeper(c.s, term, log)
	c.wg.Go(func() { keeper.Run(term.Context()) })
	c.wg.Go(newScheduler(c.s, term, log).run)
	c.reader = reader{s: c.s, term: term, keys: keeper, log: log}
	log.Info().Int("unread", c.b.Counts().Unexamined).Int("workers", len(c.b.Workers())).Dur("took", time.Since(began)).Msg("elected")

	writing, cancel := context.WithCancel(c.s.Context())
	defer cancel()
	defer c.m.tally.leads(term.Number())()
	defer c.leisure.end()
	c.leads.Store(true)
	defer c.leads.Store(false)
	for {
		l.act(writing)
		next := time.Now().Add(c.b.RoundTime())
		c.setAlarm()
		err := l.await(ctx)
		if err == nil {
			time.Sleep(time.Until(next)) // so that one round deals with more
			err = l.takeRest()
		}
		if err == nil && c.b.Replaced() {
			err = errReplaced
		}
		if err != nil {
			l.finishWrites(err, cancel)
			return l.endTerm(err)
		}
		c.b.Tick(time.Now())
	}
}

// act does what the board wants done now.
func (l *leader) act(writing context.Context) {
	for l.writing < multisMax {
		if len(l.ready) == 0 {
			l.ready = l.b.Moves(batchCost)
		} else if cost(l.ready) < batchCost {
			l.ready = append(l.ready, l.b.Moves(batchCost-cost(l.ready))...)
		}
		if len(l.ready) == 0 || l.writing >= multisEager && cost(l.ready) < batchCost {
			break
		}
		l.leisure.assigned(l.b, l.ready)
		l.send(writing, l.ready)
		l.ready = nil
		if l.writing == 1 {
			runtime.Gosched() // on one processor the multi would wait for the rest of the round; the service is idle meanwhile
		}
	}
	l.leisure.setCalm(l.b.IsCalm())
	l.retire(writing, l.b.Outgoing())
	l.ask(writing, l.b.Questions())
	l.followByHand(writing)
	l.followArrays(writing)
	l.logNews()
}

func cost(moves []board.Move) (sum int) {
	for i := range moves {
		sum += moves[i].Cost()
	}
	return sum
}

// send starts a multi, which ends with the session or when writing is cancelled.
func (l *leader) send(writing context.Context, moves []board.Move) {
	if len(moves) == 0 {
		return
	}
	l.writing++
	l.start(func() {
		outcomes, err := l.writer.carryOut(writing, moves)
		l.written <- written{outcomes: outcomes, err: err}
	})
}

// retire sends finished tasks into the history. The board has the next ones wait until that
// has ended.
func (l *leader) retire(writing context.Context, moves []board.Move) {
	if len(moves) == 0 {
		return
	}
	l.retiring = true
	l.wg.Go(func() {
		outcomes, err := l.history.CarryOut(writing, moves)
		l.written <- written{outcomes, err, true}
	})
}

// await blocks for one thing to happen.
func (l *leader) await(ctx context.Context) error {
	select {
	case is := <-l.facts:
		l.b.Tick(time.Now())
		is(l.b)
	case some := <-l.answers:
		l.b.Tick(time.Now())
		l.answered(some)
	case w := <-l.written:
		l.b.Tick(time.Now())
		return l.tellOutcomes(w)
	case view := <-l.m.views:
		view <- l.view(roleLeading, l.term.Number())
	case reply := <-l.m.loads:
		l.b.Tick(time.Now())
		reply <- l.load()
	case <-l.alarm.C:
		l.alarmAt = time.Time{}
	case <-ctx.Done():
		return fmt.Errorf("stopped: %w", context.Cause(ctx))
	case <-l.term.Context().Done():
		return context.Cause(l.term.Context())
	}
	return nil
}

// takeRest takes what else has happened, so that one round deals with all of it.
func (l *leader) takeRest() error {
	for range takenMax {
		select {
		case is := <-l.facts:
			is(l.b)
		case some := <-l.answers:
			l.answered(some)
		case w := <-l.written:
			if err := l.tellOutcomes(w); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	return nil
}

// tellOutcomes tells the board what became of the moves of a multi.
func (l *leader) tellOutcomes(w written) error {
	if w.retired {
		l.retiring = false
	} else {
		l.writing--
	}
	now := time.Now()
	for i, o := range w.outcomes {
		l.b.MoveEnded(o.Move, o.Result)
		if status := endingOf(o.Move); status != "" && o.Result == board.Done {
			l.m.tally.endedAs(status, l.b.QueueOf(o.Move.Unit))
		}
		if o.Result == board.Done && (i == 0 || !w.retired) && o.Move.Kind != board.SaveElements { // one stands for all that go into the history
			l.recent.add(now, o.Move)
			if o.Move.Kind.FollowsDeath() {
				l.deaths.add(now, o.Move)
			}
		}
	}
	return w.err
}

// finishWrites waits for the multis that were sent, but not for long if the master was
// stopped: their outcome matters to nobody else.
func (l *leader) finishWrites(reason error, cancel context.CancelFunc) {
	if errors.Is(reason, coordinator.ErrTermEnded) {
		cancel()
	}
	timer := time.AfterFunc(handOverTime, cancel)
	defer timer.Stop()
	for l.writing > 0 || l.retiring {
		_ = l.tellOutcomes(<-l.written)
	}
}

// endTerm resigns, whatever the reason.
//
// One reason is a write whose answer was lost. The service may still carry it out, at any
// time, and with it assign a task that was meanwhile assigned to another. So nothing that
// this term could decide would be safe. In a new term the service refuses the write,
// because it names the old one.
func (l *leader) endTerm(reason error) error {
	switch {
	case l.s.Context().Err() != nil:
		return reason // which whoever owns the session logs
	case errors.Is(reason, coordinator.ErrTermEnded):
		l.log.Warn().Err(reason).Msg("term ended")
		return reason
	}
	l.log.Info().Err(reason).Msg("resigning")
	err := l.resign(l.term)
	switch {
	case err != nil && l.s.Context().Err() == nil:
		return fmt.Errorf("%w: %w: %w", errNewSession, reason, err)
	case errors.Is(reason, coordinator.ErrUnknownOutcome), errors.Is(reason, coordinator.ErrNoNode):
		return fmt.Errorf("%w: %w", coordinator.ErrTermEnded, reason)
	}
	return reason
}

// maxLogged bounds what is logged of a name that others have chosen.
const maxLogged = 200

// logNews logs what operators may want to know. What fails because the session is over is
// not logged: whoever owns the session says that once.
func (l *leader) logNews() {
	if l.s.Context().Err() != nil {
		return
	}
	for _, n := range l.b.TakeNews() {
		l.m.tally.heard(n)
		name := n.Worker[:min(len(n.Worker), maxLogged)]
		e := l.log.Info().Str("worker", name)
		switch n.Kind {
		case board.WorkerJoined:
			e.Msg("worker joined")
		case board.WorkerLeft:
			e.Int("tasks", n.Count).Msg("worker left")
		case board.WorkerRefuses:
			l.log.Warn().Str("worker", name).Msg("nothing can be assigned to the worker, trying again later")
		case board.TaskNotDeleted:
			l.log.Warn().Str("task", string(n.Task)).Msg("finished task cannot be moved into the history, trying again later; more may follow")
		case board.TaskParked:
			l.log.Warn().Str("task", string(n.Task)).Str("err", n.Why[:min(len(n.Why), maxLogged)]).
				Msg("task cannot be dealt with, trying again every 15 s")
		case board.TasksMoved:
			e.Int("reassigned", n.Tally.Reassigned).Int("queued", n.Tally.Queued).Int("dead", n.Tally.Dead).Msg("tasks reassigned")
		}
	}
}
