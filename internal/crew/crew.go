// Package crew runs short jobs in goroutines that have run others before.
//
//	c := crew.New()
//	defer c.Dismiss()
//	c.Go(func() { … })
//
// A new goroutine begins with a small stack, which is copied each time it has to grow. For a job that takes some
// microseconds that is a tenth of its time, or more. The stacks of a crew have grown already.
package crew

// A Crew has as many goroutines as it has had jobs at one time. Its methods may be called from any goroutine.
type Crew struct {
	jobs chan func() // unbuffered; Go sends, the goroutines that have nothing to do receive, Dismiss closes
}

// New returns a crew that has no goroutine yet.
func New() Crew { return Crew{make(chan func())} }

// Go runs job in a goroutine that has nothing to do, or in a new one if there is none. It does not block.
func (c Crew) Go(job func()) {
	select {
	case c.jobs <- job:
	default:
		go c.work(job)
	}
}

// work runs the first job, and then others until Dismiss. It keeps none that is done.
func (c Crew) work(job func()) {
	for ; job != nil; job = <-c.jobs {
		job()
	}
}

// Dismiss has each goroutine end when its job is done, and does not wait for that. Go must not be called any more.
func (c Crew) Dismiss() { close(c.jobs) }
