package daemoncmd

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

func TestMasterUsesAllCPUsOnlyWhileItIsBusy(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	for variable, whenBusy := range map[string]int{"": all, "1": 1} {
		t.Setenv("GOMAXPROCS", variable)
		runtime.GOMAXPROCS(1)
		synctest.Test(t, func(t *testing.T) {
			var used atomic.Int64
			collected := make(chan struct{}, 1)
			go adaptProcessors(t.Context(), func() <-chan struct{} { return collected }, func() time.Duration { return time.Duration(used.Load()) })
			for _, phase := range []struct {
				cpus float64
				want int
			}{{0, 1}, {0.6, 1}, {0.9, whenBusy}, {1.8, whenBusy}, {0.6, 1}} {
				const step = loadPeriod / 10
				for range 3 * loadPeriod / step {
					used.Add(int64(phase.cpus * float64(step)))
					async.Wake(collected)
					time.Sleep(step)
				}
				synctest.Wait()
				if got := runtime.GOMAXPROCS(0); got != phase.want {
					t.Errorf("GOMAXPROCS=%q, load of %v CPUs: %d threads, want %d", variable, phase.cpus, got, phase.want)
				}
			}
		})
	}
}

func TestIdleMasterDoesNotMeasureItsLoad(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		collected := make(chan struct{})
		go adaptProcessors(t.Context(), func() <-chan struct{} { return collected }, func() time.Duration {
			reads.Add(1)
			return 0
		})
		collected <- struct{}{}
		time.Sleep(time.Hour)
		if got := reads.Load(); got != 2 {
			t.Errorf("%d reads of the CPU time after one collection, want 2", got)
		}
	})
}

func TestCollectionIsReported(t *testing.T) {
	collected := nextCollection()
	runtime.GC()
	<-collected
}
