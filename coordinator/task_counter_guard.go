package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// counterCacheTime is far shorter than the time that any server needs for the numbers for which
// [records.IsCounterNearLimit] is true.
const counterCacheTime = 10 * time.Minute

// A counterCache records when a session last saw the task counter far from its end. It is safe for
// concurrent use.
type counterCache struct {
	mu        sync.Mutex
	until     time.Time
	connected <-chan struct{} // identifies the connection, because a restarted server may have other data
}

// observe records a Stat of /tasks. A Stat lacks the counter's highest bit, so observe assumes the worse case.
func (c *counterCache) observe(t *transport, tasks Stat) {
	connected, _ := t.conns.current()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.until, c.connected = time.Now().Add(counterCacheTime), connected
	if records.IsCounterNearLimit(uint32(task.NextTaskSeq(nil, tasks.Cversion, tasks.NumChildren))) {
		c.until = time.Time{}
	}
}

func (c *counterCache) isFarFromEnd(t *transport) bool {
	connected, _ := t.conns.current()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected == connected && time.Now().Before(c.until)
}

// guardTaskCounter refuses a multi that creates a task if the server is about to repeat a task ID.
// It covers every source of tasks, including hooks and workflow steps. The check is not atomic with
// the multi; the million numbers that it leaves unused are the margin for concurrent writers.
func (w *writer) guardTaskCounter(ctx context.Context, ops []Op) error {
	i := slices.IndexFunc(ops, func(o Op) bool { return o.mode.sequential() && o.path == task.PathPrefix })
	if i < 0 || w.reader.counter.isFarFromEnd(w.tr) {
		return nil
	}
	if wraps, err := w.reader.wrapsSequence(ctx); wraps || err != nil {
		return err
	}
	tasks := w.reader.readOne(ctx, ReadData(task.TasksPath))
	if errors.Is(tasks.Err, ErrNoNode) || errors.Is(tasks.Err, ErrNoAuth) {
		return nil // the server's reply to the multi identifies the failed operation
	}
	if tasks.Err != nil {
		return tasks.Err
	}
	next := task.NextTaskSeq(tasks.Bytes, tasks.Stat.Cversion, tasks.Stat.NumChildren)
	if err := records.CheckCounter(uint32(next), true); err != nil {
		return &MultiError{Index: i, Op: ops[i], Err: fmt.Errorf("%w: %w", ErrRefused, err)}
	}
	return nil
}

// WrapsSequence reports whether the server's sequence counters are known to wrap from 2147483647 to
// -2147483648. That holds for mw's server, which is recognized by its protocol extensions. On Apache
// ZooKeeper 3.6 and later, a counter stays at 2147483647.
func (s *Session) WrapsSequence(ctx context.Context) (bool, error) {
	return s.reader.wrapsSequence(ctx)
}

func (rd *reader) wrapsSequence(ctx context.Context) (bool, error) {
	for {
		if wraps, ok := rd.tr.dialer.KeepsAwaits(ctx); ok {
			return wraps, nil
		}
		if _, err := rd.readOne(ctx, ReadExists("/")).exists(); err != nil { // waits for a connection
			return false, err
		}
	}
}
