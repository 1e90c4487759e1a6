package master

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/keys"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/rs/zerolog"
)

// reader answers the board's questions from the tree. An error is part of the answer.
type reader struct {
	s *coordinator.Session

	// These are the leader's. A standby writes nothing.
	term *coordinator.Term
	keys *keys.Keeper
	log  zerolog.Logger
}

// answerAll answers questions. The first read for each is made together with those of the others,
// and for most that is all it takes: their answers come together, too. Each of the rest is answered
// as soon as it can be.
func (r reader) answerAll(ctx context.Context, questions []board.Question, answers chan<- []answered) {
	paths := make([]string, len(questions))
	for i, q := range questions {
		paths[i] = task.StatusPath(q.Unit.ID())
		if beginsWithSpec(q) {
			paths[i] = task.Path(q.Unit.ID())
		}
	}
	var done []answered
	var rest sync.WaitGroup
	for i, first := range r.s.GetEach(ctx, paths) {
		q := &questions[i]
		if a, ok := r.answerAtOnce(*q, first); ok {
			if done == nil {
				done = newAnswers()
			}
			done = append(done, answered{*q, a})
			continue
		}
		first := first // the goroutine moves this copy to the heap, not that of every round
		rest.Go(func() { answers <- []answered{{*q, r.answer(ctx, *q, first)}} })
	}
	if len(done) > 0 {
		answers <- done
	}
	rest.Wait()
}

// spareAnswers has room for askTogether answers in each. An answer holds a whole spec, and each task takes two: in new
// memory they would be a quarter of a master's garbage.
var spareAnswers = sync.Pool{New: func() any { return new([askTogether]answered) }}

func newAnswers() []answered { return spareAnswers.Get().(*[askTogether]answered)[:0] }

// recycle takes answers that nobody needs any more.
func recycle(some []answered) {
	if cap(some) == askTogether {
		clear(some)
		spareAnswers.Put((*[askTogether]answered)(some[:askTogether]))
	}
}

// answerAtOnce answers a question if the first read for it was the only one that it takes.
func (r reader) answerAtOnce(q board.Question, first coordinator.Got) (a board.Answer, ok bool) {
	if beginsWithSpec(q) {
		a, spec := parseTask(first)
		return a, first.Err != nil || first.Stat.NumChildren == 0 && (r.keys == nil || !keys.Concerns(spec.Key))
	}
	if errors.Is(first.Err, coordinator.ErrNoAuth) || errors.Is(first.Err, coordinator.ErrNoNode) && q.Read != board.StatusOnly {
		return a, false
	}
	return parseStatus(first), true
}

// beginsWithSpec reports whether the first read for a question is that of the spec. Else it is that
// of the status.
func beginsWithSpec(q board.Question) bool { return q.Read == board.SpecFirst && q.Worker == "" }

// answer blocks for the reads it takes after the first.
func (r reader) answer(ctx context.Context, q board.Question, first coordinator.Got) board.Answer {
	id := q.Unit.ID()
	if beginsWithSpec(q) {
		return r.taskOf(ctx, id, first)
	}
	switch a := r.statusOf(ctx, id, first); {
	case a.Ended || a.Err != nil || q.Read == board.StatusOnly:
		return a
	case q.Read == board.Elements:
		return r.elements(ctx, q)
	case q.Unit.IsRange():
		return r.unit(ctx, q)
	case q.Read == board.EndOnly:
		return r.end(ctx, id)
	case q.Worker == "":
		return r.task(ctx, id)
	}
	data, stat, err := r.s.Get(ctx, task.AssignmentPath(q.Worker, id))
	cancelled := errors.Is(err, coordinator.ErrNoNode)
	if cancelled {
		data, stat, err = r.s.Get(ctx, task.CancelPath(q.Worker, id))
	}
	switch {
	case errors.Is(err, coordinator.ErrNoNode): // it may have been reported between the two reads
		return r.orTask(ctx, id, r.status(ctx, id))
	case err != nil:
		return board.Answer{Err: err}
	}
	a := r.task(ctx, id)
	a.Assigned, a.Assignment, a.Version, a.Cancelled = true, task.ParseAssignment(data), stat.Version, cancelled
	return a
}

// unit reads what a worker owes of a range of elements.
func (r reader) unit(ctx context.Context, q board.Question) board.Answer {
	data, stat, err := r.s.Get(ctx, unitPath(q.Worker, q.Unit))
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		return board.Answer{}
	case err != nil:
		return board.Answer{Err: err}
	}
	a := r.task(ctx, q.Unit.ID())
	of := array.ParseAssignment(data)
	a.Assigned, a.Assignment, a.Version, a.Owed = true, of.Assignment, stat.Version, of.Owed
	return a
}

// orTask returns a if that settles the question, and else reads the task.
func (r reader) orTask(ctx context.Context, id task.ID, a board.Answer) board.Answer {
	if a.Ended || a.Err != nil {
		return a
	}
	return r.task(ctx, id)
}

// status reads whether the task has ended, and how.
func (r reader) status(ctx context.Context, id task.ID) board.Answer {
	data, stat, err := r.s.Get(ctx, task.StatusPath(id))
	return r.statusOf(ctx, id, coordinator.Got{Bytes: data, Stat: stat, Err: err})
}

// statusOf says what was read of a status.
func (r reader) statusOf(ctx context.Context, id task.ID, got coordinator.Got) board.Answer {
	if errors.Is(got.Err, coordinator.ErrNoAuth) { // made by hand; that it is there is enough
		got.Stat, _, got.Err = r.s.Exists(ctx, task.StatusPath(id))
	}
	return parseStatus(got)
}

func parseStatus(got coordinator.Got) board.Answer {
	switch {
	case errors.Is(got.Err, coordinator.ErrNoNode):
		return board.Answer{}
	case got.Err != nil:
		return board.Answer{Err: got.Err}
	}
	return board.Answer{Ended: true, Status: task.ParseStatus(got.Bytes), Since: got.Stat.Ctime}
}

// task reads the spec, and the attempts if there are any.
func (r reader) task(ctx context.Context, id task.ID) board.Answer {
	data, stat, err := r.s.Get(ctx, task.Path(id))
	return r.taskOf(ctx, id, coordinator.Got{Bytes: data, Stat: stat, Err: err})
}

// taskOf says what was read of a spec, and reads the attempts if there are any.
func (r reader) taskOf(ctx context.Context, id task.ID, got coordinator.Got) board.Answer {
	a, spec := parseTask(got)
	if got.Err != nil {
		return a
	}
	if r.keys != nil {
		r.keys.TaskRead(ctx, keys.Task{ID: id, Key: spec.Key, Data: got.Bytes, Stat: got.Stat})
	}
	if got.Stat.NumChildren > 0 {
		return r.children(ctx, id, a)
	}
	return a
}

// parseTask says what was read of a spec, which it returns, too.
func parseTask(got coordinator.Got) (board.Answer, task.Spec) {
	data, stat := got.Bytes, got.Stat
	switch {
	case errors.Is(got.Err, coordinator.ErrNoNode):
		return board.Answer{Deleted: true}, task.Spec{}
	case got.Err != nil:
		return board.Answer{Err: got.Err}, task.Spec{}
	}
	a := board.Answer{Inline: task.InlineSpec(data), Submitted: stat.Ctime}
	spec, err := task.ParseSpec(data)
	if err == nil && (len(spec.Requires)+len(spec.After) > 0 || spec.Array != nil) {
		err = spec.Validate()
	}
	if err == nil { // else the worker will say what is wrong
		a.Spec, a.Held = spec, spec.Held
		if starts := spec.Starts(stat.Ctime); starts.After(stat.Ctime) {
			a.NotBefore = starts
		}
	}
	return a, spec
}

// children adds to a what the znodes below the task say: how many attempts there were, which
// workers died, what the last one says about the next, and whether the task is held.
func (r reader) children(ctx context.Context, id task.ID, a board.Answer) board.Answer {
	names, _, err := r.s.Children(ctx, task.Path(id))
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		return board.Answer{Deleted: true}
	case err != nil:
		return board.Answer{Err: err}
	case slices.Contains(names, task.StatusName):
		return r.status(ctx, id)
	case slices.Contains(names, task.HeldName):
		data, _, err := r.s.Get(ctx, task.HeldPath(id))
		if err == nil {
			a.Held, a.HoldSaid = task.ParseHeld(data), true
		} else if !errors.Is(err, coordinator.ErrNoNode) {
			return board.Answer{Err: err}
		}
	}
	a.Begun = a.Spec.Array != nil && slices.ContainsFunc(names, func(name string) bool { return name == array.CountsName || array.IsPart(name) })
	var free []int
	starts := a.NotBefore
	for _, n := range newestAttempts(names) {
		a.Attempts = n
		data, stat, err := r.s.Get(ctx, task.AttemptPath(id, n))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return board.Answer{Err: err}
		}
		attempt := task.ParseAttempt(data)
		if attempt.Outcome == task.OutcomeLost {
			a.LostWith = append(a.LostWith, attempt.Worker)
			a.Deaths++
		}
		a.Deaths = max(a.Deaths, attempt.Deaths) // it counts those that are not read, too
		if attempt.IsFree() {
			free = append(free, n)
		}
		a.Charged, a.NotBefore = attempt.Charged, starts
		if attempt.Again > 0 {
			a.NotBefore = stat.Ctime.Add(time.Duration(attempt.Again))
		}
	}
	if old := surplus(free); len(old) > 0 && r.term != nil {
		r.deleteAttempts(ctx, id, old)
	}
	return a
}

// attemptsMax bounds the attempts that are read of one task: the newest.
const attemptsMax = 100

// newestAttempts returns the numbers of the newest attempts among a task's children, in
// order.
func newestAttempts(names []string) (numbers []int) {
	for _, name := range names {
		if n, ok := task.AttemptNumber(name); ok {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers[max(0, len(numbers)-attemptsMax):]
}

// A task may have any number of attempts that count for nothing: it was interrupted, or asked
// for another try. Of these the first and the last stay, and those between them are deleted,
// some at a time.
const (
	firstKept = 3
	lastKept  = 8
	deleteAt  = 8
)

// surplus returns which of the attempts are to be deleted, given those that count for nothing,
// in order.
func surplus(free []int) []int {
	if len(free) < firstKept+lastKept+deleteAt {
		return nil
	}
	return free[firstKept : len(free)-lastKept]
}

// deleteAttempts deletes records of attempts. If that fails, the next who reads the task tries
// again.
func (r reader) deleteAttempts(ctx context.Context, id task.ID, numbers []int) {
	var ops []coordinator.Op
	for _, n := range numbers {
		ops = append(ops, deleteOp(task.AttemptPath(id, n)))
	}
	if err := r.term.Write(ctx, ops...); err != nil && !errors.Is(err, coordinator.ErrNoNode) && ctx.Err() == nil {
		r.log.Debug().Str("task", string(id)).Err(err).Msg("old attempts not deleted")
	}
}
