package zkserver

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
)

// A crowd is many clients that each wait for one answer, and then write again. On one or two processors the apply
// thread answers all of them itself, and each round takes as long as that and the sync together. Two things shorten it.
// The first answers go out before the others are made, so that the clients begin sooner: see [replica.Apply]. And
// their next requests do not interrupt the answers: see [rightOfWay].

// leastCrowd is how many connections make a crowd. Those of a task's submitter, master and worker do not.
const leastCrowd = 8

// isCrowd reports whether a batch begins with commands of leastCrowd connections, one of each. A client that does not
// wait for its answers has several in a row, and is served best by one write for all.
func isCrowd(cmds []ensemble.Command) bool {
	if len(cmds) < leastCrowd {
		return false
	}
	var conns [leastCrowd]uint32
	for i := range conns {
		if conns[i] = connOf(cmds[i].Seq); slices.Contains(conns[:i], conns[i]) {
			return false
		}
	}
	return true
}

const (
	// slowYield is longer than it takes to answer a crowd, and mostly shorter than the kernel lets a busy process run.
	slowYield = time.Millisecond

	// Each slow yield is paid for by yieldPause times as long without one. That may be time that has passed, up to
	// yieldCredit: a rare one is no sign of a busy process.
	yieldPause  = 100
	yieldCredit = time.Second
)

// rightOfWay lets the apply thread finish answering a crowd. With no processor free, the kernel interrupts it for
// the thread that a request wakes. Meanwhile the other clients have no answer, and fall asleep.
type rightOfWay struct {
	yield func() // gives the processor to another thread that waits for it
	clock func() time.Duration

	claimed atomic.Bool  // the apply thread is answering a crowd
	resume  atomic.Int64 // on the clock; no yield before
}

// giveWay yields while a crowd is being answered. A reader calls it when it has proposed a write, which usually has to
// wait for those answers anyway. If the processor goes to another program instead, readers keep it for a while.
func (w *rightOfWay) giveWay() {
	if !w.claimed.Load() {
		return
	}
	began := w.clock()
	if int64(began) < w.resume.Load() {
		return
	}
	w.yield()
	if took := w.clock() - began; took > slowYield {
		pause := yieldPause * min(took, 10*slowYield) // a longer one: the process was stopped
		w.resume.Store(max(w.resume.Load(), int64(began-yieldCredit)) + int64(pause))
	}
}
