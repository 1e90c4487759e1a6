package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// Term is one stretch of being master. It begins with one multi that creates
// the ephemeral /master and writes /assign; the data version of /assign after it
// is the term's number. Every write of the master checks that version, so that a
// master that was deposed without knowing cannot write.
//
// (A check of /master would be no fence, because a znode that is created again starts
// at version 0 again. The same happens to /assign if somebody deletes it by hand. So the
// term ends when /assign is deleted or written.)
type Term struct {
	s      *Session
	number int32
	zxid   int64 // of the multi that began the term: the Czxid of /master, and the Mzxid of /assign
	began  time.Time
	record task.Term

	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Campaign blocks until the session is master, and returns its term. addr is the
// master's HTTP address, which becomes the data of /master. A session may run one
// campaign at a time.
//
// The error is the cause of ctx's or the session's end, or a definite refusal. While
// the service says [ErrTryLater], Campaign keeps trying.
func (s *Session) Campaign(ctx context.Context, addr string) (*Term, error) {
	return s.CampaignAs(ctx, task.Term{Master: addr})
}

// CampaignAs is [Session.Campaign] for a master that says what it understands:
// record, with the session and what earlier masters knew added, becomes the data of
// /assign, and its Master that of /master.
func (s *Session) CampaignAs(ctx context.Context, record task.Term) (*Term, error) {
	if err := s.EnsureTree(ctx); err != nil {
		return nil, fmt.Errorf("campaign: %w", err)
	}
	following, cancel := context.WithCancel(ctx)
	defer cancel()
	for master := range s.FollowData(following, task.MasterPath) {
		term, err := s.candidate(ctx, record, master)
		if err != nil {
			return nil, fmt.Errorf("campaign: %w", err)
		}
		if term != nil {
			return term, nil
		}
	}
	return nil, fmt.Errorf("campaign: %w", s.whyEnded(ctx))
}

// candidate begins a term if nobody holds /master, and takes up the one that this
// session has begun. While somebody else is master it returns no term.
func (s *Session) candidate(ctx context.Context, record task.Term, master Data) (*Term, error) {
	for {
		if master.Exists && master.Stat.EphemeralOwner != s.ID() {
			return nil, nil
		}
		if master.Exists {
			return s.adopt(ctx, master.Stat)
		}
		term, err := s.seize(ctx, record)
		switch {
		case errors.Is(err, ErrNodeExists):
			return nil, nil // another was faster; Campaign's follower will show it
		case errors.Is(err, ErrBadVersion): // /assign was written since it was read
			continue
		case errors.Is(err, ErrNoNode): // somebody deleted /assign
			if err := s.EnsureTree(ctx); err != nil {
				return nil, err
			}
			continue
		case !errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil || s.ctx.Err() != nil:
			return term, err
		}
		// The outcome is unknown: see whose /master there is. If the multi is executed
		// only after that, Campaign's follower will show a /master of our own.
		if err := s.Sync(ctx, task.MasterPath); err != nil {
			return nil, err
		}
		if master.Stat, master.Exists, err = s.Exists(ctx, task.MasterPath); err != nil {
			return nil, err
		}
	}
}

// seize begins a term, if there is no master.
func (s *Session) seize(ctx context.Context, record task.Term) (*Term, error) {
	data, before, err := s.Get(ctx, task.AssignPath)
	if err != nil {
		return nil, err
	}
	record = s.succeed(record, task.ParseTerm(data))
	results, err := insist(ctx, s, func() ([]OpResult, error) { return s.Multi(ctx, termOps(record, before.Version)...) })
	if err != nil {
		return nil, err
	}
	return s.newTerm(results[1].Stat, record), nil
}

// succeed completes the record of a term of this session that comes after last.
func (s *Session) succeed(record, last task.Term) task.Term {
	record.Session = s.Name()
	record.Knew = union(last.Knew, last.Knows, record.Knows)
	return record
}

// termOps begin a term, if there is no master and /assign still has that version.
func termOps(record task.Term, version int32) []Op {
	return []Op{
		CreateOp(task.MasterPath, []byte(record.Master), Ephemeral),
		SetOp(task.AssignPath, record.Encode(), version),
	}
}

// union returns the words of all lists, sorted, each once.
func union(lists ...[]string) []string {
	words := slices.Concat(lists...)
	slices.Sort(words)
	return slices.Compact(words)
}

// adopt takes up a term that a multi of this session has begun and whose answer was
// lost.
func (s *Session) adopt(ctx context.Context, master Stat) (*Term, error) {
	data, assign, err := s.Get(ctx, task.AssignPath)
	if err != nil && !errors.Is(err, ErrNoNode) {
		return nil, err
	}
	if err == nil && assign.Mzxid == master.Czxid {
		return s.newTerm(assign, task.ParseTerm(data)), nil
	}
	// Somebody has written to /assign since, or deleted it, so we cannot learn the
	// number of our term.
	return nil, s.remove(ctx, task.MasterPath)
}

// newTerm returns the term that began with that state of /assign.
func (s *Session) newTerm(assign Stat, record task.Term) *Term {
	t := &Term{s: s, number: assign.Version, zxid: assign.Mzxid, began: assign.Mtime, record: record}
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	stop := context.AfterFunc(s.ctx, func() { t.end(context.Cause(s.ctx)) })
	context.AfterFunc(t.ctx, func() { stop() })
	if !s.spawn(t.watch) || !s.spawn(t.watchAssign) {
		t.end(context.Cause(s.ctx))
	}
	return t
}

// watch ends the term when /master is no longer ours. Started by newTerm; it returns
// when the term ends.
func (t *Term) watch() {
	for master := range t.s.FollowData(t.ctx, task.MasterPath) {
		if !master.Exists || master.Stat.Czxid != t.zxid {
			t.end(errDeposed)
		}
	}
}

// watchAssign ends the term when somebody deletes /assign or writes to it. A new one
// counts its versions from 0 and could reach our number again. One that was written
// refuses all that we write, and no longer tells clients what this master knows. Started
// by newTerm; it returns when the term ends.
func (t *Term) watchAssign() {
	for assign := range t.s.FollowData(t.ctx, task.AssignPath) {
		if !assign.Exists || assign.Stat.Mzxid != t.zxid {
			t.end(errAssignChanged)
		}
	}
}

var (
	errDeposed       = errors.New("deposed")
	errAssignChanged = errors.New("somebody else has deleted /assign or written to it")
	errResigned      = errors.New("resigned")
)

func (t *Term) end(reason error) { t.cancel(fmt.Errorf("%w: %w", ErrTermEnded, reason)) }

// Number returns the version of /assign that fences the term's writes. It grows with
// each term, until it overflows after 2³¹ terms or somebody deletes /assign.
func (t *Term) Number() int32 { return t.number }

// Began returns when the term began, by the service's clock.
func (t *Term) Began() time.Time { return t.began }

// Record returns the data of /assign in this term. The caller must not change it.
func (t *Term) Record() task.Term { return t.record }

// Context ends, with cause [ErrTermEnded], when the master is deposed or resigns, and
// when its session is lost, suspected lost or closed.
func (t *Term) Context() context.Context { return t.ctx }

// Multi carries out all operations as one write if the term has not ended. Otherwise
// the error is [ErrTermEnded], and the term's context ends, too. In all else it is like
// [Session.Multi]; the Index of a [MultiError] counts the given operations.
func (t *Term) Multi(ctx context.Context, ops ...Op) ([]OpResult, error) {
	done, err := t.multi(ctx, ops)
	return done.results(), err
}

// Commit is to [Term.Multi] as [Session.Commit] is to [Session.Multi].
func (t *Term) Commit(ctx context.Context, ops ...Op) (zxid int64, err error) {
	done, err := t.multi(ctx, ops)
	return done.answer.Zxid, err
}

func (t *Term) multi(ctx context.Context, ops []Op) (committed, error) {
	if err := checkMulti(ops); err != nil {
		return committed{}, fmt.Errorf("multi: %w", err)
	}
	if t.ctx.Err() != nil {
		return committed{}, fmt.Errorf("multi: %w", context.Cause(t.ctx))
	}
	done, fenced, err := t.s.fencedMulti(ctx, CheckOp(task.AssignPath, t.number), ops)
	switch {
	case fenced:
		t.end(errDeposed)
	case err != nil && t.s.ctx.Err() != nil:
		t.end(context.Cause(t.s.ctx))
	default:
		return done, err
	}
	return committed{}, fmt.Errorf("%w: %w", ErrTermEnded, err)
}

// Write is [Term.Multi] for callers that need no results. While the service takes no writes it
// waits, see [Session.Insist].
func (t *Term) Write(ctx context.Context, ops ...Op) error {
	return t.s.Insist(ctx, func() error {
		_, err := t.Commit(ctx, ops...)
		return err
	})
}

// Resign ends the term and deletes /master, so that a standby takes over at once. It
// does nothing if /master is no longer that of this term.
func (t *Term) Resign(ctx context.Context) error {
	t.end(errResigned)
	if err := t.s.endTerm(ctx, t.number, t.zxid); err != nil {
		return fmt.Errorf("resign: %w", err)
	}
	return nil
}

// endTerm deletes the /master of a term, over as many tries as it takes. It does nothing
// if there is another, or none.
func (s *Session) endTerm(ctx context.Context, number int32, zxid int64) error {
	for {
		stat, exists, err := s.Exists(ctx, task.MasterPath)
		if err != nil {
			return err
		}
		if !exists || stat.Czxid != zxid {
			return nil
		}
		_, err = insist(ctx, s, func() (committed, error) {
			return s.multi(ctx, []Op{CheckOp(task.AssignPath, number), DeleteOp(task.MasterPath, AnyVersion)})
		})
		switch {
		case err == nil, errors.Is(err, ErrBadVersion), errors.Is(err, ErrNoNode):
			return nil
		case !errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil || s.ctx.Err() != nil:
			return err
		}
	}
}
