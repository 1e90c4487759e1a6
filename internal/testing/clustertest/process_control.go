package clustertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A Process is a running or exited program whose stdout and stderr are appended to a log file. It
// is safe for concurrent use.
type Process struct {
	Name string   // the name used in logs and errors
	Log  string   // the path of the log file
	Addr string   // the listen address of a master or server; "" for a worker
	argv []string // the command line, kept for restarts
	env  []string
	tl   *timeline // records starts, signals and exits

	mu   sync.Mutex // protects the fields below
	cmd  *exec.Cmd
	done chan struct{} // closed by the goroutine that waits for cmd
}

// start runs the command argv. It appends the output to <dir>/<name>.log, and records events in the
// timeline tl.
func start(tl *timeline, dir, name string, env []string, argv ...string) (*Process, error) {
	p := &Process{Name: name, Log: filepath.Join(dir, name+".log"), argv: argv, env: env, tl: tl}
	return p, p.Start()
}

// Start restarts a process that has exited. It returns an error if the process is still running.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil && !p.endedLocked() {
		return fmt.Errorf("start %s: already running", p.Name)
	}
	out, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	defer out.Close()

	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, out, out
	// Use a separate process group, so that Ctrl-C in a demo's terminal reaches only the demo.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.tl.add(p.Name, "started, process %d", cmd.Process.Pid)
	done := make(chan struct{})
	p.cmd, p.done = cmd, done
	go func() { // returns when the process exits
		_ = cmd.Wait() // ProcessState has the result
		p.tl.add(p.Name, "ended: %v, process %d", cmd.ProcessState, cmd.Process.Pid)
		close(done)
	}()
	return nil
}

func (p *Process) endedLocked() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Running reports whether the process has started and not yet exited.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd != nil && !p.endedLocked()
}

// PID returns the process ID of the most recent start.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.Process.Pid
}

// Done returns a channel that is closed when the most recently started process exits.
func (p *Process) Done() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() error {
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.Done()
	return nil
}

// Pause suspends the process with SIGSTOP. Its sockets stay open, but it stops responding until
// Resume is called.
func (p *Process) Pause() error { return p.Signal(syscall.SIGSTOP) }

func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Terminate sends SIGTERM. It does not wait for the process to exit.
func (p *Process) Terminate() error { return p.Signal(syscall.SIGTERM) }

// Signal sends sig to the process. It returns nil if the process has already exited.
func (p *Process) Signal(sig syscall.Signal) error {
	p.mu.Lock()
	cmd := p.cmd
	p.mu.Unlock()
	p.tl.add(p.Name, "%s, process %d", describeSignal(sig), cmd.Process.Pid)
	if err := cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %s with %v: %w", p.Name, sig, err)
	}
	return nil
}

// describeSignal returns the event text for sending sig.
func describeSignal(sig syscall.Signal) string {
	switch sig {
	case syscall.SIGKILL:
		return "killed"
	case syscall.SIGSTOP:
		return "stopped (signal)"
	case syscall.SIGCONT:
		return "continued"
	case syscall.SIGTERM:
		return "asked to stop"
	}
	return sig.String()
}

// An Event is an entry in a cluster's timeline: a process start, signal or exit, or a note added by
// the test.
type Event struct {
	At   time.Duration // the time since the cluster started
	Who  string        // the process name, or "" for a note
	What string
}

// String formats the event as one line.
func (e Event) String() string {
	return strings.TrimRight(fmt.Sprintf("%9.3fs  %-8s %s", e.At.Seconds(), e.Who, e.What), " ")
}

// A timeline collects events. It is safe for concurrent use.
type timeline struct {
	began time.Time

	mu     sync.Mutex // protects events
	events []Event
}

func (tl *timeline) add(who, format string, args ...any) {
	e := Event{At: time.Since(tl.began), Who: who, What: fmt.Sprintf(format, args...)}
	tl.mu.Lock()
	defer tl.mu.Unlock()
	tl.events = append(tl.events, e)
}

func (tl *timeline) list() []Event {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	return append([]Event(nil), tl.events...)
}
