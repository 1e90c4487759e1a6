package main

import (
	"context"
	"io"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// A process is a supervised child process that is restarted whenever it exits, as under systemd.
type process struct {
	argv, env []string
	out       io.Writer

	mu  sync.Mutex // protects the field below
	cmd *exec.Cmd  // the current or most recent run; nil before the first start
}

// run keeps the process running until ctx is done.
func (p *process) run(ctx context.Context) {
	for ctx.Err() == nil {
		if cmd := p.start(ctx); cmd != nil {
			_ = cmd.Wait()
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// start starts the process. It returns nil if the start fails.
func (p *process) start(ctx context.Context) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.argv[0], p.argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, p.out, p.out
	cmd.WaitDelay = time.Second // a hook may outlive its controller and keep the output pipe open
	p.mu.Lock()
	defer p.mu.Unlock()
	if cmd.Start() != nil {
		return nil
	}
	p.cmd = cmd
	return cmd
}

// signal sends sig to the process. It does nothing if the process has exited.
func (p *process) signal(sig syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(sig)
	}
}
