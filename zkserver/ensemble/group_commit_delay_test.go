package ensemble_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// closedLoops runs closed-loop clients against a standalone server with 1 ms syncs. Each client
// pauses, proposes a command and waits until it is applied. closedLoops returns the latencies in
// ascending order.
func closedLoops(t *testing.T, inlineBytes, clients, each int, pause func(client, i int) time.Duration) (took []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, m, _ := start(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 1 << 20, InlineBytes: inlineBytes})
		<-n.Ready()
		synctest.Wait() // waits until the next log segment is preallocated
		slowSyncs(disk)
		took = make([]time.Duration, clients*each)
		var wg sync.WaitGroup
		for client := range clients {
			wg.Go(func() {
				for i := range each {
					time.Sleep(pause(client, i))
					c, began := fmt.Sprint(client, ".", i), time.Now()
					if err := n.Propose(t.Context(), 1, []byte(c)); err != nil || m.waitFor(t.Context(), c) != nil {
						t.Errorf("%s is not applied: %v", c, err)
						return
					}
					took[client*each+i] = time.Since(began)
				}
			})
		}
		wg.Wait()
	})
	slices.Sort(took)
	return took
}

func TestCommitDelayLetsFastClientsShareSync(t *testing.T) {
	pause := func(client, _ int) time.Duration { return time.Duration(client+1) * 10 * time.Microsecond }
	if took := closedLoops(t, 0, 6, 50, pause); took[len(took)/10] < 1900*time.Microsecond {
		t.Fatalf("p10 without the delay is %v, too fast for a meaningful test", took[len(took)/10])
	}
	if took := closedLoops(t, 1<<10, 6, 50, pause); took[len(took)*9/10] > 1100*time.Microsecond {
		t.Errorf("p90 is %v, want little more than one sync", took[len(took)*9/10])
	}
}

func TestCommitDelayBarelyAffectsSlowClients(t *testing.T) {
	for _, longest := range []time.Duration{time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 20 * time.Millisecond} {
		pause := func(client, i int) time.Duration {
			return time.Duration(rand.New(rand.NewPCG(uint64(client), uint64(i))).Int64N(int64(longest)))
		}
		mean := func(took []time.Duration) (sum time.Duration) {
			for _, d := range took {
				sum += d
			}
			return sum / time.Duration(len(took))
		}
		without, with := closedLoops(t, 0, 32, 100, pause), closedLoops(t, 1<<10, 32, 100, pause)
		if mean(with) > mean(without)*105/100 {
			t.Errorf("pauses of up to %v: mean latency is %v with the delay and %v without", longest, mean(with), mean(without))
		}
		if worst := with[len(with)-1]; worst > 3*time.Millisecond {
			t.Errorf("pauses of up to %v: a write took %v, want at most two syncs and a wait", longest, worst)
		}
	}
}

func TestCommitDelayIsOffForFewClients(t *testing.T) {
	pause := func(client, _ int) time.Duration { return time.Duration(client+1) * 300 * time.Microsecond }
	if without, with := closedLoops(t, 0, 3, 20, pause), closedLoops(t, 1<<10, 3, 20, pause); !slices.Equal(with, without) {
		t.Errorf("latencies are %v with the delay and %v without", with, without)
	}
}

func TestStopDuringCommitDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		n, m, stop := startInline(t, ensemble.Config{Dir: dir, FS: disk, SegmentBytes: 1 << 20})
		<-n.Ready()
		synctest.Wait() // waits until the next log segment is preallocated
		syncs := slowSyncs(disk)
		propose(t, n, "first")
		synctest.Wait()
		propose(t, n, "a", "b", "c", "d")
		if err := m.wait(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); syncs.Load() != 1 {
			t.Fatalf("%d syncs have begun, want the writer to wait after the first", syncs.Load())
		}
		if err := stop(); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
