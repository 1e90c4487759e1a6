package daemoncmd

import (
	"context"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	// loadPeriod is the duration of one measurement of a master's CPU use.
	loadPeriod = 500 * time.Millisecond

	// busyLoad is the fraction of its share of the CPUs from which a master is busy. It needs no hysteresis, because
	// the same work takes more CPU time on more threads.
	busyLoad = 0.75
)

// adaptProcessors lifts the limit of [machine.ShareProcessors] while the master is busy, until ctx is done. Go's default
// then applies, which follows the CPU affinity and the cgroup's quota.
//
// The limit saves a lightly loaded master the cost of waking other threads. But on up to seven CPUs it leaves one thread
// for the scheduler, the API, TLS and garbage collection.
//
// A periodic measurement would double the CPU time of an idle master. A busy master allocates memory, so a garbage
// collection starts the measurements, and they continue only while the master is busy.
func adaptProcessors(ctx context.Context, nextCollection func() <-chan struct{}, cpuTime func() time.Duration) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	share := runtime.GOMAXPROCS(0)
	isBusy := func() bool {
		began, before := time.Now(), cpuTime()
		if async.Sleep(ctx, loadPeriod) != nil {
			return false
		}
		return float64(cpuTime()-before) >= busyLoad*float64(share)*float64(time.Since(began))
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-nextCollection():
		}
		for isBusy() {
			runtime.SetDefaultGOMAXPROCS()
		}
		runtime.GOMAXPROCS(share)
	}
}

// nextCollection returns a channel that is closed after the next garbage collection.
func nextCollection() <-chan struct{} {
	collected := make(chan struct{})
	garbage := new(*byte) // An object without pointers could share its memory with live objects.
	runtime.AddCleanup(garbage, func(c chan struct{}) { close(c) }, collected)
	return collected
}

// processCPUTime returns the user and system time of all threads.
func processCPUTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // It fails only for invalid arguments.
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
