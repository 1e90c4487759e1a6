package zkserver

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
)

// An older release accepted "XX=x" as an x509 name and wrote this command to its log. Replaying the
// command must still succeed.
func TestCommandFromOlderReleaseKeepsItsOutcome(t *testing.T) {
	data, err := hex.DecodeString("06" + "0000000000000005" + "00000000" + "00" + "00" +
		"00000001" + "00000007" + "00000001" + hex.EncodeToString([]byte("/")) +
		"00000001" + "0000001f" + "00000004" + hex.EncodeToString([]byte("x509")) + "00000004" + hex.EncodeToString([]byte("XX=x")) + "ffffffff")
	if err != nil {
		t.Fatal(err)
	}
	b := newRig(t)
	b.replica.sessions.Create(5, 1)
	b.replica.Apply(ensemble.Batch{Term: 1, Time: 1000, Commands: []ensemble.Command{{Data: data}}})
	_, stat, err := b.replica.tree.Get("/", []tree.ID{{Scheme: "super"}})
	if err != nil || stat.Aversion != 1 {
		t.Errorf("%+v, %v: the ACL was refused", stat, err)
	}
}

// If a snapshot is discarded or cannot be written, every wrapper around the tree's capture must
// release it, so that the tree stops copying znodes for the snapshot.
func TestUnwrittenSnapshotIsDiscarded(t *testing.T) {
	for name, give := range map[string]func(c io.WriterTo){
		"file not made":      func(c io.WriterTo) { c.(interface{ Discard() }).Discard() },
		"header write fails": func(c io.WriterTo) { c.WriteTo(noRoom{}) },
	} {
		c := instrumentedMachine{replica: newRig(t).replica, stats: new(operators.Stats), recovering: new(atomic.Bool)}.Capture()
		give(c)
		if _, err := c.WriteTo(io.Discard); err == nil {
			t.Errorf("%s: the capture is still active", name)
		}
	}
}

type noRoom struct{}

func (noRoom) Write([]byte) (int, error) { return 0, io.ErrShortWrite }

// Restore may detect corruption only after it has read the whole snapshot. It must leave the state
// unchanged even then.
func TestCorruptSnapshotTailLeavesStateUnchanged(t *testing.T) {
	other := tree.New()
	other.Apply(tree.Txn{Zxid: 1, Op: tree.Create{Path: "/other", ACL: []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}}})
	var b bytes.Buffer
	if _, err := (snapshot.State{Tree: other, Sessions: session.NewTable(nil)}).Capture().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	damage := errors.New("damaged")
	for name, end := range map[string]io.Reader{
		"damage": iotest.ErrReader(damage),
		"more":   strings.NewReader("?"),
		"none":   strings.NewReader(""),
	} {
		r := newRig(t).replica
		err := r.Restore(io.MultiReader(bytes.NewReader(b.Bytes()), end))
		_, missing := r.tree.Exists("/other")
		if good := name == "none"; (err == nil) != good || (missing == nil) != good || name == "damage" && !errors.Is(err, damage) {
			t.Errorf("%s: restored with error %v; state replaced: %v", name, err, missing == nil)
		}
	}
}

// A gateLock is a lock that the test grants by sending on the channel.
type gateLock chan struct{}

func (g gateLock) Lock()   { <-g }
func (g gateLock) Unlock() {}

func TestWaitingFunctionsShareOneLockAcquisition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b lockBatcher
		lock := make(gateLock)
		for range 2 {
			const callers = 100
			ran := 0
			var returned atomic.Int32
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					b.do(lock, func() { ran++ })
					returned.Add(1)
				})
			}
			if synctest.Wait(); ran != 0 || returned.Load() != 0 {
				t.Fatalf("without the lock, %d functions ran and %d calls returned", ran, returned.Load())
			}
			lock <- struct{}{}
			if wg.Wait(); ran != callers {
				t.Errorf("%d functions ran, want %d", ran, callers)
			}
		}
	})
}

// Connections that open or close while another connection is waiting for the lock do not acquire it themselves.
func TestConnectionsShareOneLockAcquisition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		r := b.replica
		pipeConn := func() *conn {
			_, far := net.Pipe()
			return newConn(b.Server, far, addrOf(far))
		}
		opening, closing := pipeConn(), pipeConn()
		r.addConn(closing)

		lock := make(gateLock) // replaces r.mu, because synctest.Wait does not return while a goroutine waits for a mutex
		go r.connChanges.do(lock, func() {})
		synctest.Wait()
		go r.addConn(opening)
		go r.removeConn(closing)
		synctest.Wait()
		if slices.Contains(r.connections(), opening) {
			t.Error("addConn acquired the lock itself")
		}
		if !slices.Contains(r.connections(), closing) {
			t.Error("removeConn acquired the lock itself")
		}

		lock <- struct{}{}
		synctest.Wait()
		if got, want := r.connections(), []*conn{opening}; !slices.Equal(got, want) {
			t.Errorf("connections = %v, want %v", got, want)
		}
	})
}

func TestApplyKeepsLockAfterLongWait(t *testing.T) {
	for wait, wantLeft := range map[time.Duration]int{longLockWait - 1: 2 * applyChunk, longLockWait: 0} {
		var now time.Duration
		r := newReplica(new(atomic.Int64), func() time.Duration { now += wait; return now })
		if left := r.applySome(make([]ensemble.Command, 3*applyChunk), 0); len(left) != wantLeft {
			t.Errorf("after a wait of %v, %d commands are left, want %d", wait, len(left), wantLeft)
		}
	}
}
