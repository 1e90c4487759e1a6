package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
)

// A completionWaiter lets the client wait for the worker. The client writes a task count to the
// worker's stdin, and the worker prints a line once it has completed that many tasks.
type completionWaiter struct {
	submitted atomic.Int64
	ask       io.Writer
	answers   *bufio.Reader
}

// release lets the worker start.
func (t *completionWaiter) release() error {
	_, err := fmt.Fprintln(t.ask)
	return err
}

// finish waits until the worker has completed all submitted tasks.
func (t *completionWaiter) finish(ctx context.Context) error {
	answered := make(chan error, 1)
	go func() { // returns when the worker replies or exits
		_, err := fmt.Fprintln(t.ask, t.submitted.Load())
		if err == nil {
			_, err = t.answers.ReadString('\n')
		}
		answered <- err
	}()
	select {
	case err := <-answered:
		if err != nil {
			return fmt.Errorf("the worker exited: %w", err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for %d tasks: %w", t.submitted.Load(), context.Cause(ctx))
	}
}

// A counter counts completed tasks in the worker process.
type counter struct {
	out io.Writer // the pipe to the client

	mu           sync.Mutex // protects the fields below
	done, wanted int
}

func (c *counter) add() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done++; c.done == c.wanted {
		fmt.Fprintln(c.out, c.done)
	}
}

// want makes the counter reply to the client once n tasks have completed. If n tasks have already
// completed, the reply is immediate.
func (c *counter) want(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wanted = n; c.done >= n {
		fmt.Fprintln(c.out, c.done)
	}
}

// runWorker is the main function of the worker process. It returns when the client exits.
func runWorker(ctx context.Context, name, address string) error {
	// Use the same GOMAXPROCS as "mw worker". The formula is repeated here because older commits do
	// not export it.
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0)/4, 1))
	found, err := kindsOf(name)
	if err != nil {
		return err
	}
	if found[0].service == nil {
		// Several peers' clients block without watching ctx, and have nothing to clean up.
		signal.Reset(syscall.SIGTERM)
	}
	if _, err := fmt.Scanln(); err != nil { // see [completionWaiter.release]
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := counter{out: os.Stdout}
	go func() { // runs until the process exits
		for {
			var n int
			if _, err := fmt.Scanln(&n); err != nil {
				_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
				return
			}
			c.want(n)
		}
	}()
	return found[0].work(ctx, address, c.add)
}
