package zkserver

import (
	"math"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/zkserver/wire"
)

// loneRig is a server that has lone writes, and two clients.
type loneRig struct {
	*rig
	one, other *peer
}

func newLoneRig(t *testing.T) loneRig {
	b := loneRig{rig: newRig(t)}
	b.replica.inline = inlineLimits{lone: true}
	b.one, b.other = b.connect(1), b.connect(2)
	return b
}

func (b loneRig) answer() {
	synctest.Wait()
	b.apply()
	b.one.replies()
	b.other.replies()
}

// write has the clients make n writes in turns, and reports whether the last was lone.
func (b loneRig) write(n int) bool {
	for i := range n {
		[]*peer{b.one, b.other}[i%2].send(wire.OpSetData, setRoot)
		b.answer()
	}
	return b.lastWasLone()
}

func TestWritesInTurnsBecomeLone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLoneRig(t)
		if b.write(loneAfter - 1) {
			t.Errorf("write %d is lone", loneAfter-1)
		}
		if !b.write(1) {
			t.Errorf("write %d is not lone", loneAfter)
		}
	})
}

func TestWritesStayLoneOnlyWhileFewRequestsWouldWaitForThem(t *testing.T) {
	read := func(b loneRig) { b.other.send(wire.OpGetData, getRoot) }
	for _, c := range []struct {
		name    string
		request func(loneRig)
		writes  int // after each
		lone    bool
	}{
		{"rare reads", read, writesPerRead, true},
		{"frequent reads", read, writesPerRead - 1, false},
		{"reads behind a write", func(b loneRig) {
			b.other.send(wire.OpSetData, setRoot)
			read(b)
		}, 1, false},
		{"awaits", func(b loneRig) {
			b.other.send(wire.OpAwait, &wire.AwaitRequest{
				When: wire.AwaitData, Path: "/", Zxid: math.MaxInt64,
				Reads: framed(&wire.RequestHeader{Op: wire.OpGetData}, getRoot),
			})
		}, 1, true},
		{"two writes at once", func(b loneRig) {
			b.one.send(wire.OpSetData, setRoot)
			b.one.send(wire.OpSetData, setRoot)
		}, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newLoneRig(t)
			lone := b.write(10 * loneAfter) // a long past counts no more than a short one
			for range 2 * loneAfter {
				c.request(b)
				b.answer()
				lone = b.write(c.writes)
			}
			if lone != c.lone {
				t.Errorf("beside %s: lone = %t", c.name, lone)
			}
		})
	}
}
