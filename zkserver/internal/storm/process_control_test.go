package storm

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A process manages one member's server process across restarts. It is not safe for concurrent use.
type process struct {
	t       testing.TB
	name    string
	log     string // path of the log file
	command func() *exec.Cmd

	cmd     *exec.Cmd
	exited  chan struct{} // closed when cmd has exited
	stopped bool          // suspended by SIGSTOP

	mu       sync.Mutex // protects the fields below
	expected bool       // the test has asked the process to exit
	crashes  []string   // descriptions of unexpected exits
}

// start starts the process in its own process group, unless it is already running.
func (p *process) start() {
	p.t.Helper()
	if p.running() {
		return
	}
	out, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer out.Close()
	fmt.Fprintf(out, "=== %s start\n", time.Now().Format(time.StampMilli))
	cmd, over := p.command(), make(chan struct{})
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.cmd, p.exited, p.stopped = cmd, over, false
	p.expect(false)
	go func() { // exits with the process
		err := cmd.Wait()
		p.mu.Lock()
		if !p.expected {
			p.crashes = append(p.crashes, fmt.Sprintf("%s exited unexpectedly: %v", p.name, err))
		}
		p.mu.Unlock()
		close(over)
	}()
}

func (p *process) expect(end bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = end
}

// unexpectedExits describes each time that the process exited without being asked to.
func (p *process) unexpectedExits() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.crashes
}

func (p *process) running() bool {
	if p.cmd == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// kill sends SIGKILL and waits for the process to exit.
func (p *process) kill() { p.end(syscall.SIGKILL) }

// terminate sends SIGTERM and waits. After 30 seconds, it fails the test and sends SIGKILL.
func (p *process) terminate() { p.end(syscall.SIGTERM) }

func (p *process) end(sig syscall.Signal) {
	if !p.running() {
		return
	}
	p.expect(true)
	p.signal(sig)
	p.cont()
	late := time.NewTimer(30 * time.Second)
	defer late.Stop()
	select {
	case <-p.exited:
	case <-late.C:
		p.t.Errorf("%s has not ended 30 s after %v", p.name, sig)
		p.signal(syscall.SIGKILL)
		<-p.exited
	}
}

// stop suspends the process with SIGSTOP until the cont method is called.
func (p *process) stop() {
	if p.running() {
		p.signal(syscall.SIGSTOP)
		p.stopped = true
	}
}

func (p *process) cont() {
	if p.stopped {
		p.signal(syscall.SIGCONT)
		p.stopped = false
	}
}

func (p *process) signal(sig syscall.Signal) {
	syscall.Kill(-p.cmd.Process.Pid, sig) // fails harmlessly if the process has exited
}

// tail returns the last lines of the process's log.
func (p *process) tail(lines int) string {
	b, _ := os.ReadFile(p.log)
	all := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
