package foreground

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// progressPause is between two looks at how far a task is, mostProgressPause if it does not say that.
	progressPause     = time.Second
	mostProgressPause = 5 * time.Second
)

// showProgress shows on a terminal, where bars are, how far a command says it is, until the caller calls hide.
func showProgress(ctx context.Context, client ops.Queue, ref ops.Ref) (hide func()) {
	if !console.CanShowProgress() {
		return func() {}
	}
	ctx, stop := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() { // ends with ctx
		for pause := progressPause; interrupt.Sleep(ctx, pause); {
			began := time.Now()
			if p, err := client.Progress(ctx, ref); err == nil {
				console.StatusLine.Set(progressBar(p, console.StatusLineWidth()))
				pause = progressPause
			} else {
				console.StatusLine.Set("")
				pause = min(pause*3/2, mostProgressPause)
			}
			pause = max(pause, 20*time.Since(began))
		}
	})
	return func() {
		stop()
		looking.Wait()
		console.StatusLine.Set("")
	}
}

// progressBar is one line that says how far a task is.
func progressBar(p task.Progress, columns int) string {
	const whole = 1000
	part := console.Progress{All: whole, Done: int(p.Part * whole)}
	return console.TruncateLine(fmt.Sprintf("%3d%% %s%s", int(p.Part*100+1e-6), console.Gauge(part, 20), p.Text), columns)
}

// A WaitProgress says how far tasks are that are waited for. Each element of an array counts like a task. Its
// methods may be called from any goroutine.
type WaitProgress struct {
	client ops.Queue

	mu      sync.Mutex                 // protects the fields below
	ended   console.Progress           // those that have ended
	open    map[task.ID]*ops.Selection // the others; nil: it is no array, or not known yet
	unknown []task.ID                  // they may be arrays
}

func NewWaitProgress(client ops.Queue, ids []task.ID) *WaitProgress {
	c := &WaitProgress{client: client, open: make(map[task.ID]*ops.Selection, len(ids))}
	for _, id := range ids {
		c.begin(id, true)
	}
	return c
}

// begin notes a task that is waited for, and whether it may be an array.
func (c *WaitProgress) begin(id task.ID, isArray bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[id] = nil
	if isArray {
		c.unknown = append(c.unknown, id)
	}
}

// Show shows that on a terminal, until the caller calls hide. If it is about one command, that says how far it is.
func (c *WaitProgress) Show(ctx context.Context) (hide func()) {
	if console.CanShowProgress() && len(c.open) == 1 {
		for id := range c.open {
			if _, err := c.client.Select(ctx, id); errors.Is(err, submit.ErrNoArray) {
				return showProgress(ctx, c.client, ops.Ref{ID: id})
			}
		}
	}
	return console.ShowProgress(ctx, c.read)
}

// End notes the end of a task.
func (c *WaitProgress) End(r submit.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, r.ID)
	counts := array.ParseCounts(r.Last.Elements)
	switch {
	case counts.All() > 0:
		c.ended.Add(counts)
	case r.Status == task.StatusDone:
		c.ended.Add(array.Counts{Done: 1})
	case r.Status == task.StatusCancelled || r.Status == task.StatusSkipped:
		c.ended.Add(array.Counts{Cancelled: 1})
	default:
		c.ended.Add(array.Counts{Failed: 1})
	}
}

// read returns how far all are.
func (c *WaitProgress) read(ctx context.Context) (console.Progress, error) {
	if err := c.findArrays(ctx); err != nil {
		return console.Progress{}, err
	}
	c.mu.Lock()
	t := c.ended
	var ids []task.ID
	var arrays []*ops.Selection
	for id, a := range c.open {
		if ids = append(ids, id); a != nil {
			arrays = append(arrays, a)
		}
	}
	c.mu.Unlock()
	t.All += len(ids) - len(arrays)
	for _, a := range arrays {
		counts, err := c.client.ElementCounts(ctx, *a)
		if err != nil {
			return t, err
		}
		t.Add(counts)
	}
	running, err := c.client.Running(ctx, ids)
	t.Running = running
	return t, err
}

// findArrays finds out which tasks are arrays.
func (c *WaitProgress) findArrays(ctx context.Context) error {
	c.mu.Lock()
	unknown := c.unknown
	c.mu.Unlock()
	if len(unknown) == 0 {
		return nil
	}
	tasks, err := c.client.Lookup(ctx, unknown)
	if err != nil {
		return err
	}
	for _, t := range tasks {
		if t.Spec.Array == nil {
			continue
		}
		a, err := c.client.Select(ctx, t.ID)
		if err != nil {
			return err
		}
		c.mu.Lock()
		if _, open := c.open[t.ID]; open {
			c.open[t.ID] = &a
		}
		c.mu.Unlock()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unknown = c.unknown[len(unknown):]
	return nil
}

// ArrayProgress returns the current progress of an array.
func ArrayProgress(ctx context.Context, client ops.Queue, a ops.Selection) (p console.Progress, err error) {
	counts, err := client.ElementCounts(ctx, a)
	if err != nil {
		return p, err
	}
	p.Add(counts)
	p.Running, err = client.Running(ctx, []task.ID{a.ID})
	return p, err
}
