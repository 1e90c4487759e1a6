package step

import (
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/proc"
	"golang.org/x/sys/unix"
)

// A hangupWatch detects the background jobs that die with a rank's terminal. When the rank exits, the kernel sends
// SIGHUP to its process group. Only the process that reaps a job can distinguish that death from a normal exit.
type hangupWatch struct {
	rank int // the rank's PID and process group

	mu        sync.Mutex // held while orphans are reaped; protects killedJob
	killedJob bool
}

// watchHangup reaps orphans until the done channel is closed. This process must have called adoptOrphans, and the
// rank must be the only child that it has started.
func watchHangup(rank int, done <-chan struct{}) *hangupWatch {
	w, exits := &hangupWatch{rank: rank}, make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	go func() {
		defer signal.Stop(exits)
		for {
			select {
			case <-exits:
				w.reap()
			case <-done:
				return
			}
		}
	}()
	return w
}

// reap reaps the orphans that have exited, and reports whether SIGHUP has killed any job so far.
func (w *hangupWatch) reap() (killedJob bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, pid := range proc.Children(os.Getpid()) {
		if pid == w.rank {
			continue
		}
		var status syscall.WaitStatus
		group, _ := unix.Getpgid(pid)
		if reaped, _ := syscall.Wait4(pid, &status, syscall.WNOHANG, nil); reaped == pid && group == w.rank {
			w.killedJob = w.killedJob || status.Signal() == syscall.SIGHUP
		}
	}
	return w.killedJob
}
