package durable

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// maxBatchJournal is the size of the largest journal that a batch loads. Each entry costs a read.
const maxBatchJournal = 4 << 10

var errSlow = errors.New("the call would delay its batch")

// A Batch lets calls on different journals share transactions. The calls run concurrently, and each blocks at its next
// write. When all of them have blocked or returned, the batch commits those writes together. A write includes its
// attempt's fence, so it has the same effect as in a transaction of its own.
//
// A call fails if it would delay the others: if its write is rejected, or if it needs the blob store or a large journal.
// The caller can then repeat it without a batch.
type Batch struct {
	// Each running call sends its next write, or nil when it has returned. Only RunBatch receives.
	writes chan *batchWrite
}

// A batchWrite is one call's part of a transaction.
type batchWrite struct {
	ops  []coordinator.Op
	done chan error // capacity 1
}

// RunBatch runs the calls 0 to n-1, and returns when all of them have returned. The calls must not wait for each other.
// A call's panic continues in the caller's goroutine, where an HTTP server can recover from it.
func RunBatch(ctx context.Context, s *coordinator.Session, n int, call func(b *Batch, i int)) {
	b := &Batch{writes: make(chan *batchWrite, n)}
	var panicked atomic.Value
	for i := range n {
		go func() {
			defer func() {
				if p := recover(); p != nil {
					panicked.Store(fmt.Sprintf("%v\n%s", p, debug.Stack()))
				}
				b.writes <- nil
			}()
			call(b, i)
		}()
	}
	for running := n; running > 0; {
		var writes []*batchWrite
		for range running {
			if w := <-b.writes; w != nil {
				writes = append(writes, w)
			}
		}
		commitWrites(ctx, s, writes)
		running = len(writes)
	}
	if p := panicked.Load(); p != nil {
		panic(p)
	}
}

// commitWrites tries one transaction. If that fails, the writes are sent separately but concurrently, which takes one
// round trip for any number of rejected writes. That is also safe after a lost reply, because of the fences.
func commitWrites(ctx context.Context, s *coordinator.Session, writes []*batchWrite) {
	if len(writes) == 0 {
		return
	}
	var ops []coordinator.Op
	for _, w := range writes {
		ops = append(ops, w.ops...)
	}
	_, err := s.Commit(ctx, ops...)
	if err == nil || len(writes) == 1 {
		for _, w := range writes {
			w.done <- err
		}
		return
	}
	var separate sync.WaitGroup
	for _, w := range writes {
		separate.Go(func() {
			_, err := s.Commit(ctx, w.ops...)
			w.done <- err
		})
	}
	separate.Wait()
}

// NewWriter is like the function [NewWriter], for one call of the batch. The reads are the results of [EntryReads], or
// nil. The caller must have verified the attempt's fence after those reads.
func (b *Batch) NewWriter(a Attempt, isEmpty bool, reads []coordinator.Got) *Writer {
	a.Blobs = slowBlobs{}
	w := NewWriter(a, isEmpty)
	w.batch = b
	if w.id == a.Task { // A resumed task has another journal.
		w.readAhead = reads
	}
	return w
}

// EntryReads returns the first reads of a call: the journal's head and the call's entry.
func EntryReads(id task.ID, key journal.Key) []coordinator.Read {
	return []coordinator.Read{coordinator.ReadData(journal.Path(id)), coordinator.ReadData(journal.EntryPath(id, key))}
}

func (b *Batch) commit(ops []coordinator.Op) error {
	w := &batchWrite{ops, make(chan error, 1)}
	b.writes <- w
	return <-w.done
}

// slowBlobs replaces the blob store in a batch.
type slowBlobs struct{}

func (slowBlobs) PutValue(context.Context, task.ID, []byte) (string, error) { return "", errSlow }

func (slowBlobs) GetValue(context.Context, string) ([]byte, error) { return nil, errSlow }
