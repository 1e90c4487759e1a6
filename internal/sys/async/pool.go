package async

// This file provides a goroutine pool for short jobs.
//
//	p := NewPool()
//	defer p.Close()
//	p.Go(func() { … })
//
// A new goroutine starts with a small stack, which is copied each time it grows. For a job of a few
// microseconds, the copying takes a tenth of its time or more. Pooled goroutines keep their grown
// stacks.

// A Pool is an unbounded goroutine pool. It grows to the peak number of concurrent jobs. It is safe
// for concurrent use.
type Pool struct {
	jobs chan func() // unbuffered; Pool.Go sends to idle goroutines, and Pool.Close closes it
}

// NewPool returns an empty pool.
func NewPool() Pool { return Pool{make(chan func())} }

// Go runs job on an idle goroutine, or on a new goroutine if none is idle. It does not block.
func (p Pool) Go(job func()) {
	select {
	case p.jobs <- job:
	default:
		go p.work(job)
	}
}

// work runs job, and then further jobs until Close is called.
func (p Pool) work(job func()) {
	for ; job != nil; job = <-p.jobs {
		job()
	}
}

// Close closes the pool. Each goroutine exits after its current job; Close does not wait for
// that. Go must not be called afterwards.
func (p Pool) Close() { close(p.jobs) }
