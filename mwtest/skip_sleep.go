package mwtest

import (
	"errors"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
)

// SkipSleep ends a task's [mw.Sleep], or makes its [mw.Receive] time out. Unlike [Queue.Advance], it does not make
// schedules and other tasks due. It first waits about an hour of virtual time at most for the task to be suspended, and
// takes one more second so that the task can continue.
func (q *Queue) SkipSleep(id string) {
	q.t.Helper()
	parsed, err := library.ParseID(id)
	q.must(err)
	synctest.Wait()
	parsed, err = library.LookUp(q.t.Context(), ops.Wrap(q.tasks), parsed)
	q.must(err)
	for pause := time.Millisecond; ; pause *= 2 {
		err = ops.Wrap(q.tasks).Wake(q.t.Context(), parsed)
		if !errors.Is(err, journal.ErrNotSuspended) || pause > time.Hour {
			break
		}
		q.Advance(pause)
	}
	q.must(err)
	q.Advance(noticeTime)
}
