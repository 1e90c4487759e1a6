package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A stage is a point in a task's life that the workers count.
type stage int

const (
	handled   stage = iota // the handler has returned
	confirmed              // a peer's task is done; see the field done of [kind]
	stages
)

// counters holds the task counts of all workers. It is in shared memory, so counting a task needs no system call.
type counters [stages]struct {
	reached atomic.Int64 // the number of tasks that have reached the stage
	wanted  atomic.Int64 // the number that the client waits for
}

// countersFD is the file descriptor at which a worker inherits the shared memory.
const countersFD = 3

// newCountersFile creates the shared memory.
func newCountersFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("counters", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create shared memory: %w", err)
	}
	f := os.NewFile(uintptr(fd), "counters")
	return f, f.Truncate(int64(unsafe.Sizeof(counters{})))
}

// mapCounters maps the shared memory until the process exits.
func mapCounters(fd int) (*counters, error) {
	memory, err := unix.Mmap(fd, 0, int(unsafe.Sizeof(counters{})), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map shared memory: %w", err)
	}
	return (*counters)(unsafe.Pointer(&memory[0])), nil
}

// add counts a task. If the client waits for that task, add wakes it with a line.
func (c *counters) add(s stage, client io.Writer) {
	if c[s].reached.Add(1) == c[s].wanted.Load() {
		fmt.Fprintln(client)
	}
}

// A completionWaiter lets the client wait for the workers.
type completionWaiter struct {
	submitted atomic.Int64
	counters  *counters
	stdins    []io.Writer   // one per worker
	wake      chan struct{} // receives a value after a worker has printed a line; never closed
}

func newCompletionWaiter(c *counters) *completionWaiter {
	return &completionWaiter{counters: c, wake: make(chan struct{}, 1)}
}

// listen forwards the wake-ups of a worker until the worker exits.
func (w *completionWaiter) listen(stdout io.ByteReader) {
	for {
		if _, err := stdout.ReadByte(); err != nil {
			return
		}
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// release lets the workers start.
func (w *completionWaiter) release() (err error) {
	for _, stdin := range w.stdins {
		_, writeErr := fmt.Fprintln(stdin)
		err = errors.Join(err, writeErr)
	}
	return err
}

// await waits until all submitted tasks have reached a stage.
func (w *completionWaiter) await(ctx context.Context, s stage) error {
	n, c := w.submitted.Load(), &w.counters[s]
	c.wanted.Store(n)
	for c.reached.Load() < n {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return fmt.Errorf("wait for %d of %d tasks: %w", n-c.reached.Load(), n, context.Cause(ctx))
		}
	}
	return nil
}

// runWorker is the main function of a worker process. It returns when the client exits.
func runWorker(ctx context.Context, name, address string) error {
	// Use the same GOMAXPROCS as "mw worker".
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0)/4, 1))
	found, err := kindsOf(name)
	if err != nil {
		return err
	}
	if found[0].service == nil {
		// Several peers' clients block without watching ctx, and have nothing to clean up.
		signal.Reset(syscall.SIGTERM)
	}
	c, err := mapCounters(countersFD)
	if err != nil {
		return err
	}
	if _, err := fmt.Scanln(); err != nil { // see [completionWaiter.release]
		return err
	}
	go func() { // runs until the client closes the pipe
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
	}()
	return found[0].work(ctx, address, func(s stage) { c.add(s, os.Stdout) })
}
