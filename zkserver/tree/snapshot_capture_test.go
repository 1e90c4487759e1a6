package tree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
)

// applyRandom applies n random transactions and returns how many succeeded.
func applyRandom(tr *Tree, rnd *rand.Rand, n int) (done int) {
	acl := []ACL{{PermAll, "world", "anyone"}}
	for range n {
		path := fmt.Sprintf("/n%d", rnd.IntN(3000))
		var op Op
		switch rnd.IntN(5) {
		case 0:
			op = Create{Path: path, ACL: acl, Mode: Ephemeral}
		case 1:
			op = Create{Path: path, ACL: acl, Data: make([]byte, rnd.IntN(300))}
		case 2:
			op = SetData{Path: path, Data: []byte(path), Version: -1}
		case 3:
			op = Delete{Path: path, Version: -1}
		case 4:
			op = Multi{Ops: []Op{Create{Path: path + "/x", ACL: acl}, SetData{Path: path, Version: -1}}}
		}
		r := tr.Apply(Txn{Zxid: tr.LastZxid() + 1, Session: int64(rnd.IntN(20) + 1), Op: op})
		if r.Err == nil {
			done++
		}
	}
	return done
}

// TestSnapshotIsConsistentDuringWrites modifies the tree while a randomly stalling writer writes
// the snapshot.
func TestSnapshotIsConsistentDuringWrites(t *testing.T) {
	for seed := range uint64(4) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		tr := New()
		applyRandom(tr, rnd, 5000)
		want := snapshotOf(t, tr)

		var got bytes.Buffer
		var err error
		var wg sync.WaitGroup
		c := tr.Capture()
		gate := make(chan struct{})
		wg.Go(func() { _, err = c.WriteTo(&gatedWriter{w: &got, gate: gate}) })
		for range 40 {
			applyRandom(tr, rnd, 100)
			select {
			case gate <- struct{}{}:
			default:
			}
		}
		close(gate)
		applyRandom(tr, rnd, 5000)
		wg.Wait()
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.Bytes(), want) {
			t.Errorf("seed %d: the snapshot is not the tree at its capture", seed)
		}
		checkInvariants(t, tr)
		if _, err := Read(&got); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// A gatedWriter blocks on every 32nd write until the test releases it.
type gatedWriter struct {
	w      io.Writer
	gate   chan struct{}
	writes int
}

func (g *gatedWriter) Write(b []byte) (int, error) {
	if g.writes++; g.writes%32 == 0 {
		<-g.gate
	}
	return g.w.Write(b)
}

// TestOverlappingCaptures starts a second capture before the first is written. Both snapshots must
// be correct.
func TestOverlappingCaptures(t *testing.T) {
	// The expected snapshots come from a twin, because a further capture would complete the open ones.
	tr, rnd := New(), rand.New(rand.NewPCG(1, 2))
	twin, twinRnd := New(), rand.New(rand.NewPCG(1, 2))
	captureAfter := func(changes int) (*Capture, []byte) {
		applyRandom(tr, rnd, changes)
		applyRandom(twin, twinRnd, changes)
		return tr.Capture(), snapshotOf(t, twin)
	}
	first, wantFirst := captureAfter(1000)
	second, wantSecond := captureAfter(100)
	applyRandom(tr, rnd, 1000)
	var a, b bytes.Buffer
	if _, err := first.WriteTo(&a); err != nil {
		t.Fatal(err)
	}
	if _, err := second.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(a.Bytes(), wantFirst) {
		t.Error("the first snapshot is not the tree at its capture")
	}
	if !bytes.Equal(b.Bytes(), wantSecond) {
		t.Error("the second snapshot is not the tree at its capture")
	}
	if _, err := first.WriteTo(&a); err == nil {
		t.Error("a capture was written twice")
	}
}

// TestSnapshotOntoAFullDisk checks that the write error is returned and that the tree stops copying
// shards for the failed snapshot.
func TestSnapshotOntoAFullDisk(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 3))
	tr := New()
	applyRandom(tr, rnd, 1000)
	full := errors.New("disk full")
	for room := range 5 {
		if _, err := tr.Capture().WriteTo(&fullDisk{room: room, err: full}); !errors.Is(err, full) {
			t.Errorf("room for %d writes: error = %v", room, err)
		}
		applyRandom(tr, rnd, 10)
		if tr.capture != nil {
			t.Error("the tree still copies")
		}
	}
	snapshotRoundTrip(t, tr)
}

// TestDiscardedCaptureCostsNothing checks that a discarded capture retains no replaced znodes, and
// that the next capture copies no shards for it.
func TestDiscardedCaptureCostsNothing(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 4))
	tr := New()
	applyRandom(tr, rnd, 1000)
	c := tr.Capture()
	applyRandom(tr, rnd, 10)
	c.Discard()
	taken := func() (shards int) {
		for i := range c.shards {
			if c.shards[i].copied.Load() {
				shards++
			}
		}
		return shards
	}
	before := taken()
	applyRandom(tr, rnd, 100)
	if tr.capture != nil {
		t.Error("the tree still copies")
	}
	if _, err := tr.Capture().WriteTo(io.Discard); err != nil {
		t.Error(err)
	}
	if after := taken(); after != before {
		t.Errorf("%d shards were copied, %d of them after Discard", after, after-before)
	}
	if _, err := c.WriteTo(io.Discard); err == nil {
		t.Error("WriteTo succeeded after Discard")
	}
	snapshotRoundTrip(t, tr)
}

type fullDisk struct {
	room int
	err  error
}

func (f *fullDisk) Write(b []byte) (int, error) {
	if f.room == 0 {
		return 0, f.err
	}
	f.room--
	return len(b), nil
}

// Parents change in place only after all captures have finished, in whatever order they finish.
func TestOlderCaptureOutlastsNewerCapture(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 0))
	tr := New()
	applyRandom(tr, rnd, 500)
	want := snapshotOf(t, tr)
	older, newer := tr.Capture(), tr.Capture()
	if _, err := newer.WriteTo(io.Discard); err != nil {
		t.Fatal(err)
	}
	newer.Discard()
	applyRandom(tr, rnd, 500)
	var got bytes.Buffer
	if _, err := older.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the older snapshot is not the tree at its capture (%v)", err)
	}
	root := tr.find(rootPath)
	applyRandom(tr, rnd, 500)
	if tr.find(rootPath) != root {
		t.Error("a parent was copied although no snapshot is in progress")
	}
	checkInvariants(t, tr)
}
