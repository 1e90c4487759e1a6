package master

import (
	"context"
	"errors"
	"math"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

const (
	// maxHandshakes limits the concurrent first connections to workers. Thousands of TLS handshakes
	// would delay the scheduler and the session's heartbeats by seconds.
	maxHandshakes = 32

	// slowHandshake is the time after which a connection attempt stops counting toward maxHandshakes,
	// so that unreachable workers do not hold up the others.
	slowHandshake = 100 * time.Millisecond

	// reservedFiles is the number of file descriptors that connections to workers leave for ZooKeeper
	// and HTTP. At most half of all descriptors are reserved.
	reservedFiles = 1024
)

// A workerMonitor holds the direct connections through which a master detects the deaths of workers.
type workerMonitor struct {
	c           *candidate
	handshakes  *semaphore.Weighted
	connections *semaphore.Weighted
	outOfFiles  sync.Once
}

func newWorkerMonitor(c *candidate) *workerMonitor {
	files := int64(math.MaxInt32)
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		files = int64(min(limit.Cur, math.MaxInt32))
	}
	return &workerMonitor{c: c, handshakes: semaphore.NewWeighted(maxHandshakes), connections: semaphore.NewWeighted(max(files/2, files-reservedFiles))}
}

// awaitDeath blocks until the worker instance is certainly dead, or ctx is done. It calls the silent function
// when the instance stops responding, and when it responds again.
func (m *workerMonitor) awaitDeath(ctx context.Context, instance string, at task.Direct, silent func(bool)) error {
	master := m.c.m
	if !m.connections.TryAcquire(1) {
		m.outOfFiles.Do(func() {
			master.log.Warn().Str("worker", instance).
				Msg("too few file descriptors to monitor all workers: if such a worker dies, its tasks wait until its session expires; raise the limit (ulimit -n)")
		})
		if err := m.connections.Acquire(ctx, 1); err != nil {
			return err
		}
	}
	defer m.connections.Release(1)
	if err := m.handshakes.Acquire(ctx, 1); err != nil {
		return err
	}
	connected := sync.OnceFunc(func() { m.handshakes.Release(1) })
	defer connected()
	defer time.AfterFunc(slowHandshake, connected).Stop()
	isSilent := false
	return m.c.awaitDeath(ctx, instance, at, func(err error) {
		connected()
		switch {
		case errors.Is(err, direct.ErrSilent):
			isSilent = true
			silent(true)
			master.log.Info().Str("worker", instance).Msg("worker does not respond; assigning no tasks to it")
		case err == nil && isSilent:
			isSilent = false
			silent(false)
		case err != nil && !isSilent:
			master.workerUnreachable.Do(func() {
				master.log.Warn().Str("worker", instance).Str("addr", at.Addr).Err(err).
					Msg("worker cannot be reached directly: if it dies, its tasks wait until its session expires; further unreachable workers are not logged")
			})
		}
	})
}
