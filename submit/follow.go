package submit

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
)

// How often [Handle.Follow] looks for the worker that runs the task: often at first, so
// that it sees short tasks, then every second. The tree has no index from tasks to
// workers, so each look reads all workers' lists, and a watch is not possible.
const (
	firstLook = 50 * time.Millisecond
	lastLook  = time.Second
)

// stopTime is how long a command may go on printing after its task's end is recorded.
const stopTime = 2 * time.Second

// A Follower receives what [Handle.Follow] finds. Each writer is used by one goroutine at
// a time, but both at the same time.
type Follower struct {
	Stdout, Stderr io.Writer

	// Attempt, when set, is called for each attempt, before its output.
	Attempt func(number int, worker string)

	// Unreachable, when set, is called once for an attempt whose worker cannot be
	// reached. Its output comes when the worker can be, or when the attempt has ended.
	Unreachable func(worker string, err *UnreachableError)
}

// shown is how much of an attempt's output was copied.
type shown struct {
	location
	stdout, stderr progress
	unreachable    bool // Follower.Unreachable was called
}

// progress is how far an output was copied: what is gone of that was not kept long enough.
type progress struct{ at, gone int64 }

// Follow copies the task's output while it runs, attempt after attempt, and returns its
// result like [Handle.Wait]. By then the last attempt's output is complete; if a part of
// it cannot be read, the error is a [PartialError] and the result is valid.
func (h *Handle) Follow(ctx context.Context, f Follower) (Result, error) {
	looking, stopLooking := context.WithCancel(ctx)
	streaming, stopStreaming := context.WithCancel(ctx)
	defer stopLooking()
	defer stopStreaming()
	var last shown
	var wg sync.WaitGroup
	wg.Go(func() { last = h.stream(looking, streaming, f) })

	r, err := h.Wait(ctx)
	stopLooking()
	patience := time.AfterFunc(stopTime, stopStreaming)
	wg.Wait()
	patience.Stop()
	if err != nil {
		return r, err
	}
	h.catchUp(ctx, &last, r.Attempts-1, f)
	if last.attempt != r.Attempts {
		last = shown{}
		if f.Attempt != nil && r.Last.Worker != "" {
			f.Attempt(r.Attempts, r.Last.Worker)
		}
	}
	return r, errors.Join(
		h.outputFrom(ctx, r, Stdout, last.stdout, f.Stdout),
		h.outputFrom(ctx, r, Stderr, last.stderr, f.Stderr))
}

// stream copies the output of attempts as they run. When looking ends, it completes the
// attempt that it copies, unless streaming ends first, and returns how far it came.
func (h *Handle) stream(looking, streaming context.Context, f Follower) shown {
	var now shown
	for pause := firstLook; ctxtime.Sleep(looking, pause) == nil; pause = min(2*pause, lastLook) {
		at, err := h.locate(looking)
		if err != nil {
			continue
		}
		ended := at.attempt - 1
		if at.attempt == 0 {
			ended = h.endedAttempts(looking)
		}
		h.catchUp(streaming, &now, ended, f)
		if !at.Serves() {
			continue
		}
		if at.holder != now.holder || at.attempt != now.attempt {
			now, pause = shown{location: at}, firstLook
			if f.Attempt != nil {
				f.Attempt(at.attempt, at.instance)
			}
		}
		h.streamAttempt(streaming, &now, f)
	}
	return now
}

// endedAttempts returns the number of the last attempt after which the task is to run again;
// 0 if there is none, or the task has ended.
func (h *Handle) endedAttempts(ctx context.Context) int {
	ended := 0
	err := h.with(ctx, func(s *coordinator.Session) error {
		r, err := h.c.readOwnResult(ctx, s, h.id, nil)
		ended = r.Attempts
		return err
	})
	if !errors.Is(err, ErrNotEnded) {
		return 0
	}
	return ended
}

// catchUp copies the outputs of attempts that ended before a look could find them, up to
// number upTo. Of some nothing is known any more: of many uncharged ones few records stay.
func (h *Handle) catchUp(ctx context.Context, now *shown, upTo int, f Follower) {
	if now.attempt >= upTo {
		return
	}
	var numbers []int
	_ = h.with(ctx, func(s *coordinator.Session) error { // if it fails, the next look tries again
		names, err := children(ctx, s, task.Path(h.id))
		numbers = nil
		for _, name := range names {
			if n, ok := task.AttemptNumber(name); ok && n > now.attempt && n <= upTo {
				numbers = append(numbers, n)
			}
		}
		return err
	})
	slices.Sort(numbers)
	for _, n := range numbers {
		if ctx.Err() != nil {
			return
		}
		var a task.Attempt
		err := h.with(ctx, func(s *coordinator.Session) error {
			data, _, err := s.Get(ctx, task.AttemptPath(h.id, n))
			a = task.ParseAttempt(data)
			return err
		})
		if err != nil {
			continue
		}
		*now = shown{location: location{holder: holder{instance: a.Worker}, attempt: n}}
		if f.Attempt != nil {
			f.Attempt(n, a.Worker)
		}
		r := Result{ID: h.id, Attempts: n, Last: a}
		err = errors.Join(h.Output(ctx, r, Stdout, f.Stdout), h.Output(ctx, r, Stderr, f.Stderr))
		if err != nil {
			h.c.log.Debug().Str("task", string(h.id)).Str("worker", a.Worker).Err(err).Msg("output of an earlier attempt is incomplete")
		}
	}
}

// streamAttempt copies both outputs of an attempt, from where it left off, until they end
// or the worker does. The next look, or the end of Follow, copies what is missing.
func (h *Handle) streamAttempt(ctx context.Context, now *shown, f Follower) {
	both, stop := context.WithCancelCause(ctx) // a break of one ends the other: then both go on
	defer stop(nil)
	var refused atomic.Int32 // outputs that the worker does not have
	one := func(stream Stream, p *progress, w io.Writer, other context.Context) {
		for pause := firstLook; ; pause = min(2*pause, lastLook) {
			last := other.Err() != nil
			out := &output.Copy{To: w, From: p.at}
			err := h.c.outputs.Fetch(both, now.Place, output.Path(h.id, now.attempt, stream)+output.UntilItEnds, out)
			p.at, p.gone = out.At(), p.gone+out.Gone
			if err == nil || both.Err() != nil {
				return
			}
			h.c.log.Debug().Str("task", string(h.id)).Str("worker", now.instance).Err(err).Msg("output interrupted")
			switch {
			case !errors.Is(err, output.ErrNoOutput):
				stop(err)
				return
			case !errors.Is(err, output.ErrNotKept) || last:
				return
			case refused.Add(1) == 2: // the attempt has not begun: the next look asks again
				stop(err)
				return
			}
			// The other may have been asked just after the attempt began, and go on for ever.
			_ = ctxtime.Sleep(other, pause)
			refused.Add(-1)
		}
	}
	stdout, endStdout := context.WithCancel(both)
	stderr, endStderr := context.WithCancel(both)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer endStdout()
		one(Stdout, &now.stdout, f.Stdout, stderr)
	})
	wg.Go(func() {
		defer endStderr()
		one(Stderr, &now.stderr, f.Stderr, stdout)
	})
	wg.Wait()
	u, ok := errors.AsType[*UnreachableError](context.Cause(both))
	if ok && ctx.Err() == nil && f.Unreachable != nil && !now.unreachable {
		now.unreachable = true
		f.Unreachable(now.instance, u)
	}
}
