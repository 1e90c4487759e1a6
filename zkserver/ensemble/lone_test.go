package ensemble_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// resting is a standalone server whose writer rests, on a disk whose syncs take time.
type resting struct {
	*ensemble.Node
	t       *testing.T
	disk    *waltest.Disk
	machine *machine
	stop    func() error
}

const fastSync = 100 * time.Microsecond

func startResting(t *testing.T) resting {
	r := resting{t: t, disk: waltest.New(1)}
	r.Node, r.machine, r.stop = startInline(t, ensemble.Config{Dir: dir, FS: r.disk, SegmentBytes: 1 << 20})
	synctest.Wait()
	r.syncsTake(fastSync, nil)
	return r
}

func (r resting) syncsTake(d time.Duration, err error) {
	r.disk.Inject(func(op waltest.Op, _ string) error {
		if op != waltest.OpSync {
			return nil
		}
		time.Sleep(d)
		return err
	})
}

// propose reports whether the call has waited for the disk.
func (r resting) propose(command string, lone bool) (waited bool) {
	began := time.Now()
	if err := r.Enqueue(r.t.Context(), ensemble.Proposal{Data: []byte(command), Lone: lone}); err != nil {
		r.t.Errorf("propose %.9s: %v", command, err)
	}
	return time.Since(began) > 0
}

// write is propose, and returns when the command is applied and the writer rests.
func (r resting) write(command string, lone bool) (waited bool) {
	waited = r.propose(command, lone)
	if err := r.machine.waitFor(r.t.Context(), command); err != nil {
		r.t.Fatal(err)
	}
	synctest.Wait()
	return waited
}

func TestProposerWritesOnlyASmallLoneCommandAfterALikeOne(t *testing.T) {
	for name, leftToWriter := range map[string]func(resting) (waited bool){
		"not lone": func(r resting) bool { return r.write("x", false) },
		"large":    func(r resting) bool { return r.write(strings.Repeat("x", 16<<10), true) },
		"after a slow sync": func(r resting) bool {
			r.syncsTake(2*time.Millisecond, nil)
			r.write("slow", true)
			r.syncsTake(fastSync, nil)
			return r.write("x", true)
		},
		"after a batch of two": func(r resting) bool {
			r.propose("busy", false)
			synctest.Wait()
			r.propose("one", false)
			r.write("two", false)
			return r.write("x", true)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := startResting(t)
			if !r.write("before", true) || leftToWriter(r) || !r.write("after", true) {
				t.Errorf("%s: the proposer must write the lone commands before and after, but not this", name)
			}
		})
	}
}

func TestLoneCommandsAmongOthersAreAppliedOnceAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const proposers, each = 3, 200
		r := startResting(t)
		var wg sync.WaitGroup
		for p := range proposers {
			wg.Go(func() {
				for i := range each {
					r.propose(fmt.Sprintf("%d %03d", p, i), (i+p)%5 > 0)
					time.Sleep(time.Duration(i*(p+1)%7) * fastSync)
				}
			})
		}
		wg.Wait()
		time.Sleep(10 * fastSync) // less than any timer that wakes the writer
		applied := r.machine.list()
		for p := range proposers {
			own := slices.DeleteFunc(slices.Clone(applied), func(c string) bool { return c[0] != '0'+byte(p) })
			if len(own) != each || !slices.IsSorted(own) || len(slices.Compact(own)) != each {
				t.Errorf("of proposer %d: %q", p, own)
			}
		}
	})
}

// The proposer does not wait for the machine, and no timer is needed to apply what it has written.
func TestLoneCommandIsLeftToTheHelperThatHasTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResting(t)
		hold := make(chan struct{})
		r.machine.mu.Lock()
		r.machine.hold = hold
		r.machine.mu.Unlock()
		r.propose(strings.Repeat("x", 16<<10), false)
		synctest.Wait()
		r.propose(strings.Repeat("y", 16<<10), false) // during whose sync the helper takes the first
		time.Sleep(10 * fastSync)
		hold <- struct{}{} // and now the second
		synctest.Wait()
		if !r.propose("lone", true) {
			t.Error("the writer has written it")
		}
		close(hold)
		synctest.Wait()
		if applied := r.machine.list(); len(applied) != 3 || applied[2] != "lone" {
			t.Errorf("applied: %.9q", applied)
		}
	})
}

func TestLoneCommandWaitsForDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResting(t)
		time.Sleep(time.Second / 4) // the writer is woken after 100 ms, and then each second
		r.disk.Inject(func(op waltest.Op, _ string) error {
			if op == waltest.OpOpen { // the next segment
				return syscall.ENOSPC
			}
			return nil
		})
		taken := 0
		for ; len(r.machine.list()) == taken; taken++ {
			if taken > 100 {
				t.Fatal("the segment has no end")
			}
			r.propose(strings.Repeat("x", 15<<10), true)
			synctest.Wait()
		}
		r.disk.Inject(nil)
		time.Sleep(time.Second / 2)
		if applied := len(r.machine.list()); applied != taken {
			t.Errorf("with space again %d of %d are applied", applied, taken)
		}
	})
}

func TestFailedSyncOfALoneCommandEndsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResting(t)
		r.syncsTake(fastSync, syscall.EIO)
		if !r.propose("lost", true) {
			t.Fatal("the writer has written it")
		}
		synctest.Wait()
		if err := r.Propose(t.Context(), 0, []byte("next")); !errors.Is(err, ensemble.ErrStopped) {
			t.Errorf("the next command: %v", err)
		}
		if err := r.stop(); !errors.Is(err, ensemble.ErrDisk) || len(r.machine.list()) > 0 {
			t.Errorf("the node ends with %v, and has applied %q", err, r.machine.list())
		}
	})
}

func TestNodeEndsAfterALoneCommandThatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResting(t)
		r.syncsTake(10*time.Second, nil)
		go func() {
			if !r.propose("last", true) {
				t.Error("the writer has written it")
			}
		}()
		synctest.Wait()
		r.syncsTake(0, nil)
		began := time.Now()
		if err := r.stop(); !errors.Is(err, context.Canceled) || time.Since(began) < 10*time.Second {
			t.Errorf("the node ends after %v, with %v", time.Since(began), err)
		}
	})
}
