// Package crew is a goroutine pool for short jobs.
//
//	c := crew.New()
//	defer c.Dismiss()
//	c.Go(func() { … })
//
// A new goroutine starts with a small stack, which is copied each time it grows. For a job of a few
// microseconds, the copying takes a tenth of its time or more. Pooled goroutines keep their grown
// stacks.
package crew

// A Crew is an unbounded goroutine pool. It grows to the peak number of concurrent jobs. It is safe
// for concurrent use.
type Crew struct {
	jobs chan func() // unbuffered; Go sends, idle goroutines receive, Dismiss closes
}

// New returns an empty pool.
func New() Crew { return Crew{make(chan func())} }

// Go runs job on an idle goroutine, or on a new goroutine if none is idle. It does not block.
func (c Crew) Go(job func()) {
	select {
	case c.jobs <- job:
	default:
		go c.work(job)
	}
}

// work runs job, and then further jobs until Dismiss is called.
func (c Crew) work(job func()) {
	for ; job != nil; job = <-c.jobs {
		job()
	}
}

// Dismiss closes the pool. Each goroutine exits after its current job; Dismiss does not wait for
// that. Go must not be called afterwards.
func (c Crew) Dismiss() { close(c.jobs) }
