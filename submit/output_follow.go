package submit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// Current describes the attempt that is assigned to a worker. The attempt is either running or
// waiting for a slot on that worker.
type Current struct {
	Number   int
	Worker   string    // worker instance
	Assigned time.Time // by the service's clock; zero if the task was cancelled

	// Cancelled is when the task was cancelled, by the service's clock. If it is set, the worker is
	// stopping the attempt.
	Cancelled time.Time

	LostAfter time.Duration // the attempt's disconnection tolerance
}

// Current returns the attempt that is assigned to a worker. It returns the zero value if the task
// is waiting, has finished, or is an array.
func (h *Handle) Current(ctx context.Context) (Current, error) {
	return fetchWith(ctx, h.withSession, string(h.id), func(s *coordinator.Session) (Current, error) {
		return h.c.findCurrent(ctx, s, h.id)
	})
}

// findCurrent implements [Handle.Current].
func (c *Client) findCurrent(ctx context.Context, s *coordinator.Session, id task.ID) (Current, error) {
	for {
		workers, err := taskstore.BusyWorkers(ctx, s, c.master.holders, id)
		if err != nil {
			return Current{}, err
		}
		// The znode is missing if the task finished, moved or was cancelled after it was listed.
		if cur, err := taskstore.AssignmentsOf(workers).Current(ctx, s, id); !errors.Is(err, coordinator.ErrNoNode) {
			return Current(cur), err
		}
	}
}

// Running asks the task's worker whether the command has started. It returns false if the task is
// not assigned, and an error if the worker cannot be queried.
func (h *Handle) Running(ctx context.Context) (running bool, err error) {
	err = h.c.ask(ctx, h.runningAttempt(0), func(at location) (err error) {
		if at.Serves() {
			running, err = h.askRunning(ctx, at)
		}
		return err
	})
	if errors.Is(err, errNowhere) {
		return false, nil
	}
	return running, err
}

func (h *Handle) askRunning(ctx context.Context, at location) (bool, error) {
	resp, err := h.c.outputs.Ask(ctx, at.Place, http.MethodHead, output.Path(h.id, at.attempt, Stdout), 0)
	if err != nil {
		return false, err
	}
	resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return true, nil
	case http.StatusNotFound:
		return false, nil
	}
	return false, fmt.Errorf("submit: worker at %s: %w: %s", at.Place, output.ErrNoOutput, resp.Status)
}

// Peek writes the running attempt's output so far to w. It returns false if no attempt is running.
func (h *Handle) Peek(ctx context.Context, stream Stream, w io.Writer) (started bool, err error) {
	err = h.copyRunningOutput(ctx, 0, stream, w)
	if errors.Is(err, errNowhere) || errors.Is(err, output.ErrNoOutput) { // ErrNoOutput means that the attempt waits for a slot.
		return false, nil
	}
	return err == nil, err
}

// copyRunningOutput copies the output that the current attempt has produced so far. Unless number
// is 0, the attempt must have that number. If the error is errNowhere or [output.ErrNoOutput],
// nothing was written.
func (h *Handle) copyRunningOutput(ctx context.Context, number int, stream Stream, w io.Writer) error {
	out := &output.Copy{To: w}
	err := h.c.ask(ctx, h.runningAttempt(number), func(at location) (err error) {
		switch {
		case at.isRemote:
			err = h.copyRemoteOutput(ctx, at, stream, out)
		case at.Serves():
			path := output.Path(h.id, at.attempt, stream)
			err = h.c.outputs.Insist(ctx, h.id, out, false, func() error { return h.c.outputs.Fetch(ctx, at.Place, path, out) })
		default:
			return errNowhere
		}
		if err != nil && (out.At() > 0 || out.Err != nil) { // Another attempt cannot continue this output.
			return fmt.Errorf("%w: %w", errInterrupted, err)
		}
		return err
	})
	switch {
	case out.Err != nil:
		return out.Err
	case err == nil && out.Gone > 0:
		return &PartialError{Stream: stream, Got: out.N, Total: out.At(), Err: errHeadDiscarded}
	case errors.Is(err, output.ErrNoOutput) && out.N > 0:
		return &PartialError{Stream: stream, Got: out.N, Total: -1, Err: errors.New("the worker did not resume the interrupted transfer")}
	}
	return err
}

// ErrNoAttempt reports that the task has no attempt with the given number.
var ErrNoAttempt = errors.New("submit: no such attempt")

// AttemptOutput writes the output of one attempt to w. For a finished attempt, it behaves like
// [Handle.Output]. For the running attempt, it writes the output so far. The error wraps
// [ErrNoAttempt] or [ErrNoTask] if the attempt does not exist.
func (h *Handle) AttemptOutput(ctx context.Context, number int, stream Stream, w io.Writer) error {
	r, err := h.findAttempt(ctx, number)
	if errors.Is(err, ErrNoAttempt) && number > 0 {
		switch err := h.copyRunningOutput(ctx, number, stream, w); {
		case errors.Is(err, output.ErrNotKept):
			return nil // assigned, but still waiting for a slot
		case !errors.Is(err, errNowhere):
			return err
		}
		r, err = h.findAttempt(ctx, number) // The attempt may have finished in the meantime.
	}
	if err != nil {
		return err
	}
	return h.Output(ctx, r, stream, w)
}

// findAttempt returns a result that describes a finished attempt. The error wraps [ErrNoAttempt] if
// the attempt has no record.
func (h *Handle) findAttempt(ctx context.Context, number int) (Result, error) {
	t, err := h.load(ctx, taskstore.Parts{Attempt: number})
	switch {
	case err != nil:
		return Result{}, fmt.Errorf("submit: %s: %w", h.id, err)
	case t.Place == taskstore.Archived && t.LastNumber == number, t.IsFinished() && t.LastNumber == 0 && number == 0:
		return resultOf(t), nil
	case number > 0 && t.Last().Number == number:
		return Result{ID: h.id, Attempts: number, Last: t.Last().Attempt}, nil
	case t.IsFinished() && number > 0 && number < t.LastNumber:
		// The history keeps only the last attempt, and attempts that do not count as retries are
		// pruned; see [task.Attempt.IsFree].
		return Result{}, fmt.Errorf("submit: %s: %w: attempt %d is no longer stored; the last attempt is %d", h.id, ErrNoAttempt, number, t.LastNumber)
	}
	return Result{}, fmt.Errorf("submit: %s: %w: %d", h.id, ErrNoAttempt, number)
}

// [Handle.Follow] polls for the task's worker at an interval that grows from minFollowPoll, which
// catches short tasks, to maxFollowPoll. A watch is not possible, because any worker may get the task.
const (
	minFollowPoll = 50 * time.Millisecond
	maxFollowPoll = time.Second
)

// stopGrace is how long a command may keep printing after its task's status is recorded.
const stopGrace = 2 * time.Second

// A Follower receives the output and notifications of [Handle.Follow]. Each writer is used by one
// goroutine at a time, but Stdout and Stderr are written concurrently.
type Follower struct {
	Stdout, Stderr io.Writer

	// Attempt, if set, is called for each attempt before its output is written.
	Attempt func(number int, worker string)

	// Unreachable, if set, is called once for each attempt whose worker is unreachable. The
	// attempt's output is written later, when the worker becomes reachable or the attempt ends.
	Unreachable func(worker string, err *UnreachableError)

	// Gap, if set, is called for the earlier attempts whose output is missing in whole or in part.
	// The call comes before the output of the next attempt. A gap is not an error.
	Gap func(OutputGap)
}

// A followState records how much of one attempt's output has been copied.
type followState struct {
	location
	stdout, stderr streamOffset
	unreachable    bool // Follower.Unreachable was called
	ended          bool // the attempt has ended, and the rest of its output was copied
	streamed       bool // the worker has sent both streams to their end
}

// begin switches to another attempt, and reports the attempts that it passes.
func (s *followState) begin(at location, f Follower) {
	if s.attempt > 0 && s.attempt < at.attempt && !s.ended && !s.streamed {
		f.reportGap(OutputGap{First: s.attempt, Last: s.attempt, Partial: true, Reason: reasonNotStored})
	}
	if s.attempt+1 < at.attempt {
		f.reportGap(notStored(s.attempt+1, at.attempt-1))
	}
	*s = followState{location: at}
	if f.Attempt != nil && at.instance != "" {
		f.Attempt(at.attempt, at.instance)
	}
}

// A streamOffset records how far a stream has been copied.
type streamOffset struct {
	at    int64
	gone  int64 // the bytes before that offset that were skipped
	cause error // why they were skipped
}

func (o *streamOffset) advance(out *output.Copy) {
	o.at, o.gone = out.At(), o.gone+out.Gone
	if out.Gone > 0 {
		o.cause = errHeadDiscarded
	}
}

// Follow streams the output of each attempt while the task runs, and returns the result like
// [Handle.Wait]. The last attempt's output is complete when Follow returns. If part of that output
// cannot be read, the error is a [PartialError] and the result is still valid. Missing output of earlier
// attempts is reported to [Follower].Gap.
func (h *Handle) Follow(ctx context.Context, f Follower) (Result, error) {
	polling, stopPolling := context.WithCancel(ctx)
	streaming, stopStreaming := context.WithCancel(ctx)
	defer stopPolling()
	defer stopStreaming()
	var last followState
	var wg sync.WaitGroup
	wg.Go(func() { last = h.streamAttempts(polling, streaming, f) })

	r, err := h.Wait(ctx)
	stopPolling()
	timeout := time.AfterFunc(stopGrace, stopStreaming)
	wg.Wait()
	timeout.Stop()
	if err != nil {
		return r, err
	}
	h.catchUp(ctx, &last, r.Attempts-1, f)
	return r, h.copyRest(ctx, r, &last, f)
}

// copyRest copies the output of a finished attempt that the follower has not received.
func (h *Handle) copyRest(ctx context.Context, r Result, now *followState, f Follower) error {
	if now.attempt != r.Attempts {
		now.begin(location{instance: r.Last.Worker, attempt: r.Attempts}, f)
	}
	err := errors.Join(
		h.outputFrom(ctx, r, Stdout, &now.stdout, f.Stdout),
		h.outputFrom(ctx, r, Stderr, &now.stderr, f.Stderr))
	now.ended = ctx.Err() == nil
	return err
}

// streamAttempts copies the output of attempts as they run, and returns how much it has copied.
// When the polling context is done, it finishes copying the current attempt and returns. When the
// streaming context is done too, it stops copying immediately.
func (h *Handle) streamAttempts(polling, streaming context.Context, f Follower) followState {
	var now followState
	for pause := minFollowPoll; async.Sleep(polling, pause) == nil; pause = min(2*pause, maxFollowPoll) {
		all, err := h.runningAttempt(0)(polling, true)
		if err != nil {
			continue
		}
		if len(all) == 0 {
			h.catchUp(streaming, &now, h.endedAttempts(polling), f)
			continue
		}
		at := all[0]
		if !h.catchUp(streaming, &now, at.attempt-1, f) {
			continue
		}
		if at.isRemote {
			h.followRemote(streaming, at, &now, f)
		}
		if !at.Serves() {
			continue
		}
		if at.instance != now.instance || at.attempt != now.attempt {
			now.begin(at, f)
			pause = minFollowPoll
		}
		now.location = at
		h.streamAttempt(streaming, &now, f)
	}
	return now
}

// endedAttempts returns the number of the task's last finished attempt. It returns 0 if no attempt
// has finished, or if the task already has a final status.
func (h *Handle) endedAttempts(ctx context.Context) int {
	ended := 0
	err := h.withSession(ctx, func(s *coordinator.Session) error {
		r, err := h.c.readResult(ctx, s, h.id, nil)
		ended = r.Attempts
		return err
	})
	if !errors.Is(err, ErrNotEnded) {
		return 0
	}
	return ended
}

// catchUp copies the remaining output of the attempts that have ended, up to attempt number upTo. It
// skips attempts whose records were pruned; see [task.Attempt.IsFree]. It returns false if the caller
// must try again.
func (h *Handle) catchUp(ctx context.Context, now *followState, upTo int, f Follower) bool {
	first := now.attempt
	if now.ended || first == 0 {
		first++
	}
	if first > upTo {
		return true
	}
	t, err := h.load(ctx, taskstore.Parts{Attempts: taskstore.AllAttempts})
	for _, a := range t.Attempts {
		if a.Number < first || a.Number > upTo || ctx.Err() != nil {
			continue
		}
		err := h.copyRest(ctx, Result{ID: h.id, Attempts: a.Number, Last: a.Attempt}, now, f)
		if gap, ok := partialGap(a.Number, err); ok && now.ended {
			f.reportGap(gap)
		}
	}
	return err == nil && ctx.Err() == nil
}

// streamAttempt resumes copying an attempt's stdout and stderr until they end or the connection
// breaks. The next poll, or the end of Follow, copies any remainder.
func (h *Handle) streamAttempt(ctx context.Context, now *followState, f Follower) {
	both, stop := context.WithCancelCause(ctx) // if one stream breaks, both stop and are resumed together
	defer stop(nil)
	var refused atomic.Int32 // number of streams that the worker does not have
	var whole atomic.Int32   // number of streams that were copied to their end
	one := func(stream Stream, p *streamOffset, w io.Writer, other context.Context) {
		for pause := minFollowPoll; ; pause = min(2*pause, maxFollowPoll) {
			last := other.Err() != nil
			out := &output.Copy{To: w, From: p.at}
			err := h.c.outputs.Fetch(both, now.Place, output.Path(h.id, now.attempt, stream)+output.UntilItEnds, out)
			p.advance(out)
			if err == nil && p.gone == 0 {
				whole.Add(1)
			}
			if err == nil || both.Err() != nil {
				return
			}
			h.c.cfg.Log.Debug().Str("task", string(h.id)).Str("worker", now.instance).Err(err).Msg("output interrupted")
			switch {
			case !errors.Is(err, output.ErrNoOutput):
				stop(err)
				return
			case !errors.Is(err, output.ErrNotKept) || last:
				return
			case refused.Add(1) == 2: // neither stream exists, so the attempt has not started; the next poll retries
				stop(err)
				return
			}
			// Only this stream was missing, so the attempt may have started between the two
			// requests. Retry here instead of in the next poll, because the other stream may never
			// end.
			_ = async.Sleep(other, pause)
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
	now.streamed = now.streamed || whole.Load() == 2
	u, ok := errors.AsType[*UnreachableError](context.Cause(both))
	if ok && ctx.Err() == nil && f.Unreachable != nil && !now.unreachable {
		now.unreachable = true
		f.Unreachable(now.instance, u)
	}
}
