package foreground

import (
	"cmp"
	"context"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
)

const (
	// The search for an element's worker queries every worker, so its interval grows.
	minLivePoll, maxLivePoll = 100 * time.Millisecond, 3 * time.Second

	// liveGrace is how long the live output may continue after the element has finished.
	liveGrace = 2 * time.Second
)

// Peek prints the output so far of the only selected element, which has not finished. If no worker
// serves a running attempt, it prints the output of the last finished attempt.
func (p *ElementPrinter) Peek(ctx context.Context) error {
	l, err := p.newLiveElement(ctx)
	if err != nil {
		return err
	}
	e, isRunning, err := l.locate(ctx)
	if err != nil {
		return err
	}
	if isRunning && p.Attempt != 0 && p.Attempt != e.Progress.Attempt+e.Progress.Uncharged { // A worker may still have the previous attempt.
		err := p.Print(ctx)
		if err == nil && p.printed == 0 {
			p.otherAttempts, p.firstOther = 0, ""
			p.skipAttempt(l.position, e.Progress.Attempt+e.Progress.Uncharged)
		}
		return cmp.Or(err, p.ReportMissing())
	}
	found := false
	if isRunning {
		for _, s := range l.streams {
			served, err := l.copy(ctx, e, s, false)
			if err != nil {
				return err
			}
			found = found || served
		}
	}
	if l.streams[0].printed.size+l.streams[1].printed.size == 0 {
		console.Notef("%s has not finished, and no live output is available", l.array.ElementName(l.position))
	}
	if !found {
		return cmp.Or(p.Print(ctx), p.ReportMissing())
	}
	if l.streams[0].hasGap || l.streams[1].hasGap {
		p.partial++
	}
	return cmp.Or(l.endLines(), p.ReportMissing())
}

// Stream prints the output of the only selected element while it runs, and returns when it has finished.
// The live output is best effort: the element's record supplies whatever is left of the last attempt.
func (p *ElementPrinter) Stream(ctx context.Context) (err error) {
	if p.live, err = p.newLiveElement(ctx); err != nil {
		return err
	}
	polling, stopPolling := context.WithCancel(ctx)
	streaming, stopStreaming := context.WithCancel(ctx)
	defer stopStreaming()
	var wg sync.WaitGroup
	wg.Go(func() { p.live.streamAttempts(polling, streaming) })
	err = ops.FollowSelected(ctx, p.Client, p.Elements, func(finished ops.Selection) error {
		p.Elements = finished
		return nil
	})
	stopPolling()
	timeout := time.AfterFunc(liveGrace, stopStreaming)
	wg.Wait()
	timeout.Stop()
	if err != nil {
		return err
	}
	for again := true; again && err == nil; again = p.live.isRewound {
		p.live.isRewound = false
		if err = p.Print(ctx); err == nil {
			err = p.retryMissing(ctx)
		}
	}
	return cmp.Or(p.live.endLines(), err)
}

// A liveElement records how much of an element's current attempt has been printed.
type liveElement struct {
	client   ops.Queue
	array    ops.Selection
	position int
	streams  [2]*liveStream

	attempt   int       // 0 until an attempt is found
	started   time.Time // distinguishes attempts with the same number, such as after a preemption
	isRewound bool      // the finished output must be read again
}

func (p *ElementPrinter) newLiveElement(ctx context.Context) (*liveElement, error) {
	// This selection shares no cache with the printer, to which a cancelled poll would look like an unreachable worker.
	uncached := ops.Selection{Ref: p.Elements.Ref, Shape: p.Elements.Shape, Ranges: p.Elements.Ranges}
	l := &liveElement{client: p.Client, array: uncached, position: uncached.Ranges[0].First}
	l.streams = [2]*liveStream{{name: submit.Stdout, w: p.Stdout}, {name: submit.Stderr, w: p.Stderr}}
	if p.Tag {
		value, err := p.Client.ElementValue(ctx, p.Elements, l.position)
		if err != nil {
			return nil, err
		}
		for _, s := range l.streams {
			s.w = &tagger{w: s.w, tag: console.Abbreviate(value, 400) + "\t"}
		}
	}
	return l, nil
}

// locate returns the element, and reports whether it is running on a connected worker.
func (l *liveElement) locate(ctx context.Context) (e ops.Element, isRunning bool, err error) {
	list, err := l.client.Elements(ctx, l.array)
	if err != nil || len(list.Elements) == 0 {
		return e, false, err
	}
	e = list.Elements[0]
	return e, e.Progress != nil && !e.Disconnected, nil
}

// streamAttempts prints the output of each attempt that it finds. When the polling context is done,
// it returns after the current attempt. When the streaming context is done too, it returns immediately.
func (l *liveElement) streamAttempts(polling, streaming context.Context) {
	warned := false
	for pause := minLivePoll; interrupt.Sleep(polling, pause); pause = min(2*pause, maxLivePoll) {
		e, isRunning, _ := l.locate(polling) // After an error, the next poll retries.
		if !isRunning {
			continue
		}
		if e.Progress.Attempt != l.attempt || !e.Progress.Started.Equal(l.started) {
			l.begin(e.Progress.Attempt, e.Worker)
			l.started, pause = e.Progress.Started, minLivePoll
		}
		err := l.streamAttempt(streaming, e)
		if err != nil && polling.Err() == nil && !warned {
			warned = true
			console.Notef("the output of %s may be delayed until it finishes: %s", e.ID, cmdline.ErrorText(err))
		}
	}
}

// streamAttempt copies both streams until the attempt ends. If one stream breaks, both stop.
func (l *liveElement) streamAttempt(ctx context.Context, e ops.Element) error {
	both, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var wg sync.WaitGroup
	for _, s := range l.streams {
		wg.Go(func() {
			if _, err := l.copy(both, e, s, true); err != nil {
				stop(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(both)
}

func (l *liveElement) copy(ctx context.Context, e ops.Element, s *liveStream, follow bool) (found bool, err error) {
	q := submit.LiveQuery{Position: l.position, Worker: e.Worker, Attempt: e.Progress.Attempt, Stream: s.name, From: s.printed.size, Follow: follow}
	return l.client.LiveOutput(ctx, l.array, q, s.print)
}

// begin switches to another attempt.
func (l *liveElement) begin(attempt int, worker string) {
	if l.attempt != 0 {
		_ = l.endLines() // The next write fails too.
		console.Notef("a new attempt of %s, on %s", l.array.ElementName(l.position), worker)
	}
	l.attempt = attempt
	for _, s := range l.streams {
		s.rewind()
	}
}

// resume returns the writers for the whole output of a finished attempt. They skip the printed part.
func (l *liveElement) resume(e ops.ElementOutput) (stdout, stderr io.Writer) {
	if e.Number != l.attempt {
		l.begin(e.Number, e.Worker)
	}
	l.streams[0].reread, l.streams[1].reread = prefix{}, prefix{}
	return l.streams[0], l.streams[1]
}

// rewindIfDifferent reports whether the finished output must be read again, because the printed part
// came from another attempt with the same number.
func (l *liveElement) rewindIfDifferent() bool {
	for _, s := range l.streams {
		if s.reread != s.printed {
			console.Notef("%s was restarted; the %s of its last attempt follows", l.array.ElementName(l.position), s.name)
			s.rewind()
			l.isRewound = true
		}
	}
	return l.isRewound
}

// endLines terminates the unfinished lines of tagged output.
func (l *liveElement) endLines() (err error) {
	for _, s := range l.streams {
		if t, ok := s.w.(*tagger); ok {
			err = cmp.Or(err, t.end())
			t.inLine = false
		}
	}
	return err
}

// A prefix identifies the beginning of an output.
type prefix struct {
	size int64
	sum  uint32
}

func (p *prefix) add(data []byte) {
	p.size, p.sum = p.size+int64(len(data)), crc32.Update(p.sum, crc32.IEEETable, data)
}

// A liveStream prints one stream of an attempt: first its live pieces, and then the rest of the finished output.
type liveStream struct {
	name submit.Stream
	w    io.Writer

	printed prefix
	reread  prefix // the part of the finished output that has been compared or printed
	hasGap  bool   // the worker had discarded a part
}

func (s *liveStream) rewind() { s.printed, s.reread, s.hasGap = prefix{}, prefix{}, false }

func (s *liveStream) print(offset int64, data []byte) error {
	if offset > s.printed.size {
		s.printed.size, s.hasGap = offset, true
	}
	n, err := s.w.Write(data)
	s.printed.add(data[:n])
	return err
}

// Write receives the finished output from its start. It prints what follows the printed part, or
// nothing if the output begins differently.
func (s *liveStream) Write(data []byte) (int, error) {
	known := min(int64(len(data)), s.printed.size-s.reread.size)
	s.reread.add(data[:known])
	if s.reread != s.printed {
		return len(data), nil
	}
	err := s.print(s.printed.size, data[known:])
	s.reread = s.printed
	return len(data), err
}
