package zkserver

import (
	"sync"
	"time"
)

// This file keeps writes moving while thousands of connections compete for replica.mu.
//
// A writer that acquires a sync.RWMutex waits for readers that were preempted, or that the previous writer
// has blocked. On an overloaded server, those readers run only after every other runnable goroutine, so each
// exclusive acquisition can take 100 ms or more. The number of acquisitions must therefore not grow with the
// number of connections or commands. See TestLongManyWorkers in package mwtest.

// longLockWait is the wait for replica.mu after which the apply thread applies the rest of its batch
// without releasing the lock. Applying the largest batch takes about as long.
const longLockWait = 10 * time.Millisecond

// A lockBatcher runs functions under a lock. All functions that are waiting share one acquisition. The
// zero value is ready to use.
type lockBatcher struct {
	mu      sync.Mutex // protects the waiting field; locked after the shared lock
	waiting *lockBatch // the batch whose first caller is waiting for the lock, or nil
}

type lockBatch struct {
	funcs []func()
	done  chan struct{} // closed by the first caller after it has run all functions
}

// do runs f while lock is held, possibly on another goroutine, and returns after f has returned. All
// calls must pass the same lock.
func (b *lockBatcher) do(lock sync.Locker, f func()) {
	b.mu.Lock()
	batch, isFirst := b.waiting, b.waiting == nil
	if isFirst {
		batch = &lockBatch{done: make(chan struct{})}
		b.waiting = batch
	}
	batch.funcs = append(batch.funcs, f)
	b.mu.Unlock()
	if !isFirst {
		<-batch.done
		return
	}
	defer close(batch.done)
	lock.Lock()
	defer lock.Unlock()
	b.mu.Lock()
	b.waiting = nil
	b.mu.Unlock()
	for _, f := range batch.funcs {
		f()
	}
}
