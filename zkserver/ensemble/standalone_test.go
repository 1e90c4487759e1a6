package ensemble_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A gatedMachine blocks batches with commands until the gate channel is closed.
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

// While the machine is blocked, a standalone server keeps writing, up to a limit. ReadIndex waits
// for all written entries.
func TestStandaloneLimitsUnappliedEntries(t *testing.T) {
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
		for i := range 200 { // two commands arrive during each sync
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

// A heldServer is a standalone server that the test can block. Each sync waits for a value on the
// finish channel, and Apply waits for the machine's hold channel.
type heldServer struct {
	node    *ensemble.Node
	machine *machine
	finish  chan struct{}
	writes  atomic.Int32 // number of writes started
}

func startHeld(t *testing.T, inlineBytes int) *heldServer {
	disk, s := waltest.New(1), &heldServer{finish: make(chan struct{})}
	s.node, s.machine, _ = start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 64 << 10, InlineBytes: inlineBytes})
	<-s.node.Ready()
	synctest.Wait() // waits until the next log segment is preallocated
	disk.Inject(func(op waltest.Op, _ string) error {
		if op == waltest.OpSync {
			s.writes.Add(1)
			<-s.finish
		}
		return nil
	})
	s.machine.mu.Lock()
	defer s.machine.mu.Unlock()
	s.machine.hold = make(chan struct{})
	return s
}

// writesFor proposes each command while the previous command is being written, and then lets that
// earlier write finish. For each command, it returns the total number of writes that have started
// by then.
func (s *heldServer) writesFor(t *testing.T, commands []string) (begun []int32) {
	for i, c := range commands {
		propose(t, s.node, c)
		if i > 0 {
			s.finish <- struct{}{}
		}
		synctest.Wait()
		begun = append(begun, s.writes.Load())
	}
	return begun
}

// release checks that no command has been applied yet. It then unblocks the disk and the machine,
// and checks that the commands are applied.
func (s *heldServer) release(t *testing.T, commands []string) {
	if got := s.machine.list(); len(got) > 0 {
		t.Errorf("%q are applied", got)
	}
	close(s.finish)
	close(s.machine.hold)
	if err := s.machine.wait(t.Context(), len(commands)); err != nil || !slices.Equal(s.machine.list(), commands) {
		t.Errorf("%q are applied, %v", s.machine.list(), err)
	}
}

// A slow Apply must not delay the next write, unless the batch is small enough to be applied
// inline.
func TestTheNextBatchIsWrittenWhileTheLastIsApplied(t *testing.T) {
	long := strings.Repeat("x", 200)
	for inlineBytes, commands := range map[int][]string{0: {"a", "b", "c"}, len(long): {long, "b", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			s := startHeld(t, inlineBytes)
			if got, want := s.writesFor(t, commands), []int32{1, 2, 3}; !slices.Equal(got, want) {
				t.Errorf("InlineBytes %d: %d writes have begun, want %d", inlineBytes, got, want)
			}
			s.release(t, commands)
		})
	}
}

// Each batch has a fixed cost, so the commands that arrive while the machine is behind must share a batch.
func TestSlowMachineGetsFewBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, commands := startHeld(t, 0), strings.Split("abcdefghijklmnopqrst", "")
		before := len(s.machine.batches)
		s.writesFor(t, commands[:1])
		for _, c := range commands[1:] {
			propose(t, s.node, c)
			select {
			case s.finish <- struct{}{}:
			default: // the writer is waiting for the machine
			}
			synctest.Wait()
		}
		s.release(t, commands)
		if got, limit := len(s.machine.batches)-before, len(commands)/4; got > limit {
			t.Errorf("%d commands were applied in %d batches, want at most %d", len(commands), got, limit)
		}
	})
}

func TestASmallBatchIsAppliedBeforeTheNextIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, commands := startHeld(t, 200), []string{"a", "b"}
		if got, want := s.writesFor(t, commands), []int32{1, 1}; !slices.Equal(got, want) {
			t.Errorf("%d writes have begun, want %d", got, want)
		}
		s.release(t, commands)
	})
}

// A standalone server marks its whole log as committed. If the server later becomes a member, it
// thus has the correct commit index before any election.
func TestStandaloneWritesCommitIndexWithEntries(t *testing.T) {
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

// A standalone server upgrades to the latest version immediately. An older program then rejects the
// directory with an explanation.
func TestStandaloneUpgradesVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, m, stop := start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 64 << 10, Version: 2})
		<-n.Ready()
		synctest.Wait()
		if err := n.Enqueue(t.Context(), ensemble.Proposal{Data: []byte("late"), Version: 3}); !errors.Is(err, ensemble.ErrVersion) {
			t.Errorf("command with an unsupported version: %v", err)
		}
		if err := n.Enqueue(t.Context(), ensemble.Proposal{Data: []byte("new"), Version: 2}); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if got := m.list(); len(got) != 1 || got[0] != "new" {
			t.Errorf("applied %q", got)
		}
		stop()
		n, _, stop = start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 64 << 10})
		synctest.Wait()
		err := stop()
		if !errors.Is(err, ensemble.ErrOutdated) || strings.Contains(err.Error(), "\n") {
			t.Errorf("an earlier program, version %d: %v", n.Version(), err)
		}
	})
}

// The upgrade must also work after a version 1 snapshot, which does not store the index of the
// membership state.
func TestStandaloneUpgradesVersionAfterSnapshot(t *testing.T) {
	disk := waltest.New(1)
	n, m, stop := start(t, frequentSnapshots(disk))
	workUntilKept(t, disk, n, m, 100)
	stop()
	for _, version := range []uint8{2, 3} {
		cfg := frequentSnapshots(disk)
		cfg.Version = version
		n, m, stop := start(t, cfg)
		<-n.Ready()
		for i := 0; i < 50 && n.Version() != version; i++ {
			work(t, n, m, 1)
		}
		if n.Version() != version {
			t.Errorf("version %d is written, want %d", n.Version(), version)
		}
		stop()
	}
}
