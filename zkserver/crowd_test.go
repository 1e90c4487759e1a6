package zkserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/session"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestCrowdIsManyConnectionsWithOneCommandEach(t *testing.T) {
	for conns, want := range map[string]bool{
		"":           false,
		"abcdefg":    false,
		"abcdefgh":   true,
		"abcdefghaa": true,
		"abcdefgahi": false,
		"aabcdefghi": false,
		"abcabcabca": false,
	} {
		var cmds []ensemble.Command
		for i, conn := range conns {
			cmds = append(cmds, ensemble.Command{Seq: uint64(conn)<<32 | uint64(i)})
		}
		if got := isCrowd(cmds); got != want {
			t.Errorf("commands of %q: crowd = %t", conns, got)
		}
	}
}

func TestFirstOfACrowdWritesAgainWhileTheLastHasNoAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		b.replica.inline = inlineLimitsFor(2, true)
		yielded := make(chan struct{}, 1)
		b.replica.answering.yield = func() { yielded <- struct{}{} }
		var crowd []*peer
		for i := range 2 * leastCrowd {
			crowd = append(crowd, b.connect(session.ID(i+1)))
			crowd[i].send(wire.OpSetData, setRoot)
			synctest.Wait()
		}
		first, last := crowd[0], crowd[len(crowd)-1]

		last.mu.Lock() // the apply thread stops there; if the first has no answer by then, the test hangs
		go b.apply()
		if _, err := wire.ReadFrame(first.br, nil, wire.MaxFrame); err != nil {
			t.Error(err)
		}
		first.send(wire.OpSetData, setRoot)
		<-yielded
		last.mu.Unlock()

		for _, p := range crowd[1:] {
			wantReplies(t, p, 1)
		}
		last.send(wire.OpSetData, setRoot)
		if synctest.Wait(); len(yielded) != 0 {
			t.Error("a reader gives way after the last answer")
		}
	})
}

func TestReadersRarelyYieldBesideABusyProgram(t *testing.T) {
	const request = 20 * time.Microsecond
	// run gives how often readers yield in ten seconds, and for how long.
	run := func(each time.Duration) (yields int, lost time.Duration) {
		var now time.Duration
		w := rightOfWay{clock: func() time.Duration { return now }, yield: func() { now, lost, yields = now+each, lost+each, yields+1 }}
		w.claimed.Store(true)
		for ; now < 10*time.Second; now += request {
			w.giveWay()
		}
		return yields, lost
	}
	if yields, _ := run(4 * request); yields != 100_000 {
		t.Errorf("%d of 100,000 readers give way, though it is quick", yields)
	}
	if yields, lost := run(4 * time.Millisecond); yields < 2 || lost > 100*time.Millisecond {
		t.Errorf("beside a busy program %d yields take %v", yields, lost)
	}
	if yields, _ := run(time.Second); yields != 10 {
		t.Errorf("a process that is stopped for a second again and again yields %d times in ten", yields)
	}
}
