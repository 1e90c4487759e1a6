package guard

import (
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// BenchmarkCommands compares running /bin/true through the guard with running it through os/exec,
// at the same concurrency.
//
// On a busy machine, the CPU time per command across all processes is more meaningful than the
// rate.
func BenchmarkCommands(b *testing.B) {
	const slots = 8
	b.Run("guard", func(b *testing.B) {
		c := newTestLauncher(b)
		req := script(b, "")
		req.Path, req.Argv = "/bin/true", []string{"true"}
		benchmark(b, slots, func() error {
			cmd, err := c.Start(b.Context(), req)
			if err == nil {
				<-cmd.ended
			}
			return err
		}, c.Close)
	})
	b.Run("guardInCgroup", func(b *testing.B) {
		free := make(chan *proc.CommandCgroup, slots)
		for range slots {
			free <- &proc.CommandCgroup{Cgroup: newCgroup(b)}
		}
		c := newTestLauncher(b)
		base := script(b, "")
		base.Path, base.Argv, base.OwnsCgroup = "/bin/true", []string{"true"}, true
		benchmark(b, slots, func() error {
			group, req := <-free, base
			defer func() { free <- group }()
			req.Cgroup = string(group.Cgroup)
			cmd, err := c.Start(b.Context(), req)
			if err == nil {
				group.Finish(true, (<-cmd.ended).KilledCgroup)
			}
			return err
		}, c.Close)
	})
	b.Run("exec", func(b *testing.B) {
		benchmark(b, slots, func() error { return exec.Command("/bin/true").Run() }, func() {})
	})
	b.Run("execOutput", func(b *testing.B) {
		benchmark(b, slots, func() error {
			_, err := exec.Command("/bin/true").Output()
			return err
		}, func() {})
	})
}

// benchmark makes b.N calls from n goroutines. The end function must wait for all child processes,
// so that their CPU time is counted.
func benchmark(b *testing.B, n int, call func() error, end func()) {
	b.ReportAllocs()
	before := cpuTime()
	b.ResetTimer()
	var wg sync.WaitGroup
	var made atomic.Int64
	for range n {
		wg.Go(func() {
			for made.Add(1) <= int64(b.N) {
				if err := call(); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "commands/s")
	end()
	b.ReportMetric(float64((cpuTime()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}

// cpuTime returns the CPU time of this process and its reaped children.
func cpuTime() time.Duration {
	var sum int64
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		_ = syscall.Getrusage(who, &u)
		sum += u.Utime.Nano() + u.Stime.Nano()
	}
	return time.Duration(sum)
}
