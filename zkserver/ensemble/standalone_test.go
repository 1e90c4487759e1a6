package ensemble_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A gatedMachine applies batches with commands only once its gate is closed.
type gatedMachine struct {
	*machine
	gate chan struct{}
}

func (m gatedMachine) Apply(b ensemble.Batch) {
	if len(b.Commands) > 0 {
		<-m.gate
	}
	m.machine.Apply(b)
}

// While the machine stands still a standalone server writes on, but only so far ahead. A reader waits
// for all of that.
func TestServerAloneWritesOnlySoFarAheadOfItsMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, m := waltest.New(1), gatedMachine{newMachine(), make(chan struct{})}
		n, err := ensemble.Open(ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 1 << 20, Machine: m})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		go func() { _ = n.Run(context.Background()) }()
		<-n.Ready()
		synctest.Wait()
		syncs := slowSyncs(disk)
		var want []string
		for i := range 200 { // two during each sync
			want = append(want, fmt.Sprint(i))
			propose(t, n, want[i])
			time.Sleep(500 * time.Microsecond)
		}
		if got := syncs.Load(); got < 2 || got > 20 {
			t.Errorf("%d syncs while nothing is applied, want 2 to 20", got)
		}
		seen := make(chan int64, 1)
		go func() {
			if err := n.ReadIndex(t.Context()); err != nil {
				t.Error(err)
			}
			seen <- int64(len(m.list()))
		}()
		synctest.Wait()
		written := syncs.Load()
		close(m.gate)
		if got := <-seen; got < written {
			t.Errorf("a reader sees %d commands, and %d batches were on the disk", got, written)
		}
		if err := m.wait(t.Context(), len(want)); err != nil {
			t.Fatal(err)
		}
		if got := m.list(); !slices.Equal(got, want) {
			t.Errorf("applied %q", got)
		}
	})
}

// A machine that takes long for one batch must not keep the next from the disk.
func TestTheNextBatchIsWrittenWhileTheLastIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, m, _ := start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 64 << 10})
		<-n.Ready()
		synctest.Wait() // the spare segment is there

		finish := make(chan struct{})
		var writes atomic.Int32
		disk.Inject(func(op waltest.Op, _ string) error {
			if op == waltest.OpSync {
				writes.Add(1)
				<-finish
			}
			return nil
		})
		m.mu.Lock()
		m.hold = make(chan struct{})
		m.mu.Unlock()
		for i, c := range []string{"a", "b", "c"} {
			propose(t, n, c)
			if i > 0 {
				finish <- struct{}{} // the write of the one before
			}
			synctest.Wait()
			if got := writes.Load(); got != int32(i+1) {
				t.Errorf("%d writes have begun when %s is proposed, want %d", got, c, i+1)
			}
		}
		if got := m.list(); len(got) > 0 {
			t.Errorf("%q are applied", got)
		}
		close(finish)
		close(m.hold)
		if err := m.wait(t.Context(), 3); err != nil || !slices.Equal(m.list(), []string{"a", "b", "c"}) {
			t.Errorf("%q are applied, %v", m.list(), err)
		}
	})
}

// The log of a standalone server says that all of it is committed: a member that it becomes need not
// wait for an election to know that.
func TestServerAloneWritesTheCommitIndexWithItsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, _, _ := start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 64 << 10})
		<-n.Ready()
		propose(t, n, "a")
		synctest.Wait()
		log, err := wal.Open(wal.Options{Dir: dir, FS: disk.PowerCut(), SegmentBytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		hard := log.HardState()
		if _, last := log.Bounds(); hard.Commit != last || hard.Term != n.Role().Term {
			t.Errorf("%+v in a log up to entry %d of term %d", hard, last, n.Role().Term)
		}
	})
}
