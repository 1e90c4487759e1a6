package top

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// Config configures [Run].
type Config struct {
	Sheets []Sheet

	// Look polls for the current data. The Every field sets the pause between calls; if calls are
	// slow, the pause grows to at most 5 s. If Look fails, its error is shown above the previous
	// data.
	Look  func(ctx context.Context) (Data, error)
	Every time.Duration
}

// The pause after a slow poll is pollBackoff times the poll's duration, up to maxPollPause.
const (
	pollBackoff  = 20
	maxPollPause = 5 * time.Second
)

// redrawDelay is the minimum time between redraws while an action is writing output.
const redrawDelay = 50 * time.Millisecond

// Run displays the tables until the user quits or ctx ends. The error wraps [ErrNoTerminal] if
// there is no suitable terminal.
func Run(ctx context.Context, cfg Config) error {
	t, err := openTerminal()
	if err != nil {
		return err
	}
	r := runner{
		cfg: cfg, screen: NewScreen(cfg.Sheets), t: t,
		polls: make(chan pollResult), refresh: make(chan struct{}, 1), results: make(chan actionResult), panics: make(chan string, 1),
	}
	ctx, stop := context.WithCancel(ctx)
	defer r.wg.Wait()
	defer stop()
	defer t.close() // Restore the terminal first, even after a panic.
	r.run(ctx)
	return nil
}

// A runner owns the event loop. Its goroutines exit when the context passed to runner.run ends.
type runner struct {
	cfg    Config
	screen *Screen
	t      *terminal
	wg     sync.WaitGroup

	polls   chan pollResult   // Results from the polling goroutine.
	refresh chan struct{}     // Wakes the polling goroutine after an action.
	results chan actionResult // Results from action goroutines.
	panics  chan string       // The message of a goroutine's panic.

	page         *pageWriter // Feeds the open pager. It is nil if no pager is open.
	cancelAction context.CancelFunc
}

type pollResult struct {
	data Data
	err  error
}

// An actionResult is the outcome of an [Action].
type actionResult struct {
	page *pageWriter // Nil if the action has no pager.
	text string
	err  error
}

// run is the event loop. It redraws the screen after each key, poll result and piece of output.
func (r *runner) run(ctx context.Context) {
	r.spawn(func() { r.poll(ctx) })
	r.screen.Resize(r.t.size())
	r.screen.Say("loading …", false)
	var texts <-chan struct{} // Non-nil while a pager is open.
	for !r.screen.Done() {
		r.t.draw(r.screen.Lines())
		select {
		case <-ctx.Done():
			return
		case why := <-r.panics:
			panic(why)
		case l := <-r.polls:
			if l.err != nil {
				r.screen.Fail(l.err)
			} else {
				r.screen.Set(l.data)
			}
		case e := <-r.results:
			r.finish(e)
		case e := <-r.t.events:
			if e.resized {
				r.screen.Resize(r.t.size())
			} else if e.suspend {
				r.t.suspend()
			} else if order, ok := r.screen.Press(e.key); ok {
				r.do(ctx, order)
			}
		case <-texts:
			r.copyPage()
		}
		if r.page != nil && !r.screen.Reading() {
			r.cancelAction()
			r.page = nil
		}
		if texts = nil; r.page != nil {
			texts = r.page.ready
		}
	}
}

// spawn runs f in a goroutine. A panic in f is forwarded to the event loop, so that the terminal is
// restored.
func (r *runner) spawn(f func()) {
	r.wg.Go(func() {
		defer func() {
			if p := recover(); p != nil {
				select {
				case r.panics <- fmt.Sprintf("%v\n%s", p, debug.Stack()):
				default:
				}
			}
		}()
		f()
	})
}

// poll fetches data repeatedly until ctx ends.
func (r *runner) poll(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		data, err := r.cfg.Look(ctx)
		select {
		case r.polls <- pollResult{data, err}:
		case <-ctx.Done():
			return
		}
		pause := max(r.cfg.Every, min(pollBackoff*time.Since(began), maxPollPause))
		if data.Soon {
			pause = 0
		}
		select {
		case <-time.After(pause):
		case <-r.refresh:
		case <-ctx.Done():
		}
	}
}

// do runs an action in a new goroutine.
func (r *runner) do(ctx context.Context, o Order) {
	if !o.Action.Page {
		r.screen.Say(o.Row.Name+": "+o.Action.Help+" …", false)
		r.spawn(func() {
			var text bytes.Buffer
			err := o.Action.Do(ctx, o.Row, &text)
			r.sendResult(ctx, actionResult{text: strings.TrimSpace(text.String()), err: err})
		})
		return
	}
	ctx, r.cancelAction = context.WithCancel(ctx)
	page := &pageWriter{ready: make(chan struct{}, 1)}
	r.page = page
	r.spawn(func() {
		err := o.Action.Do(ctx, o.Row, page)
		r.sendResult(ctx, actionResult{page: page, err: err})
	})
}

func (r *runner) sendResult(ctx context.Context, e actionResult) {
	select {
	case r.results <- e:
	case <-ctx.Done():
	}
}

// finish displays the result of an action.
func (r *runner) finish(e actionResult) {
	switch {
	case e.page != nil && e.page != r.page: // The user has closed the action's pager.
	case e.page != nil:
		r.copyPage()
		note := "(end)"
		if e.err != nil {
			note = e.err.Error()
		}
		r.screen.End(note)
	case errors.Is(e.err, context.Canceled):
	case e.err != nil:
		r.screen.Say(e.err.Error(), true)
	default:
		r.screen.Say(e.text, false)
		async.Wake(r.refresh)
	}
}

func (r *runner) copyPage() {
	if r.page != nil {
		r.screen.Write(r.page.take())
	}
}

// maxPendingBytes is how much undisplayed output a pageWriter keeps. Older output is dropped.
const maxPendingBytes = 1 << 20

// A pageWriter buffers an action's output for the pager. It is safe for concurrent use.
type pageWriter struct {
	ready chan struct{} // Receives a signal when redrawDelay has passed since new text arrived.

	mu       sync.Mutex // Protects the fields below.
	text     []byte
	signaled bool // Set while a send on the ready channel is scheduled or unread.

	dropped bool // Set if text has been dropped since the last call to take.
}

var _ io.Writer = (*pageWriter)(nil)

func (p *pageWriter) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text = append(p.text, text...)
	if n := len(p.text) - maxPendingBytes; n > maxPendingBytes {
		p.text, p.dropped = append(p.text[:0], p.text[n:]...), true
	}
	if !p.signaled {
		p.signaled = true
		// The send cannot block, because pageWriter.take is called between any two sends.
		time.AfterFunc(redrawDelay, func() { p.ready <- struct{}{} })
	}
	return len(text), nil
}

func (p *pageWriter) take() (text []byte, dropped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	text, dropped = p.text, p.dropped
	p.text, p.signaled, p.dropped = nil, false, false
	return text, dropped
}
