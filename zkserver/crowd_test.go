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
	const request, quick = 20 * time.Microsecond, 80 * time.Microsecond
	// run has readers give way for ten seconds. Every nth yield is slow. It gives how many did not yield, and how long
	// the slow yields took.
	run := func(nth int, slow time.Duration) (kept int, lost time.Duration) {
		now, yields := time.Minute, 0
		w := rightOfWay{clock: func() time.Duration { return now }, yield: func() {
			now += quick
			if yields++; yields%nth == 0 {
				now, lost = now+slow, lost+slow
			}
		}}
		w.claimed.Store(true)
		for end := now + 10*time.Second; now < end; now += request {
			w.giveWay()
			kept++
		}
		return kept - yields, lost
	}
	if kept, _ := run(10_000, 4*time.Millisecond); kept != 0 {
		t.Errorf("with one slow yield a second, %d readers keep the processor", kept)
	}
	if kept, _ := run(20_000, time.Second); kept != 0 {
		t.Errorf("in a process that is stopped now and then, %d readers keep the processor", kept)
	}
	if _, lost := run(1, 4*time.Millisecond); lost < 50*time.Millisecond || lost > 120*time.Millisecond {
		t.Errorf("beside a busy program the yields of ten seconds take %v, want about a hundredth", lost)
	}
}
