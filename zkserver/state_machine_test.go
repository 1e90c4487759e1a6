package zkserver

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/session"
	"github.com/mwqueue/mw/zkserver/snapshot"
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
