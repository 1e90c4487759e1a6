package guard

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/rs/zerolog"
)

// foregroundNumber is both the command number and the lease number of a foreground command.
const foregroundNumber = 1

// Foreground is a command that shares this process's terminal, process group and environment, and
// has its own guard. It is used by "mw lock".
type Foreground struct {
	link    *link
	command *Command
}

// StartForeground starts a guard for the command r. The guard starts the command after the first
// call to Extend, and sends it SIGTERM when warning is left of the lease. argv is the command line
// of a program that passes its additional arguments to [RunForeground].
//
// The calling process becomes a subreaper, and must not start any other processes.
func StartForeground(argv []string, r Request, warning time.Duration) (*Foreground, error) {
	if err := adoptOrphans(); err != nil { // adopt the command's processes if the guard is killed
		return nil, fmt.Errorf("become subreaper: %w", err)
	}
	cmd := exec.Command(argv[0], append(append(argv[1:len(argv):len(argv)], r.Path), r.Argv...)...)
	cmd.Env, cmd.Dir = r.Env, r.Dir
	connect := func(cmd *exec.Cmd, requests, events *os.File) {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		cmd.ExtraFiles = []*os.File{requests, events}
	}
	l, err := startLink(cmd, connect, func(uint64) {}, zerolog.Nop())
	if err != nil {
		return nil, fmt.Errorf("start guard process: %w", err)
	}
	f := &Foreground{l, &Command{id: foregroundNumber, link: l, ended: make(chan End, 1)}}
	if !l.add(f.command) {
		f.command.ended <- End{GuardDied: true, Unstarted: true}
	}
	l.write(appendNumber(nil, frameWarn, uint64(warning)))
	return f, nil
}

// Extend moves the command's deadline to until. It has no effect once the warning has been sent.
// The guard is killed if it has not confirmed within slack after the deadline that all processes
// are dead.
func (f *Foreground) Extend(until time.Time, slack time.Duration) {
	f.link.extend(foregroundNumber, bootDeadline(until), slack)
}

// Signal forwards a signal to the command, unless the signal was sent to the whole process group
// and has already reached it.
func (f *Foreground) Signal(sig syscall.Signal) { f.command.signal(sig) }

// Kill kills the command and its descendants. If the guard has not exited after slack, it is killed
// too.
func (f *Foreground) Kill(slack time.Duration) {
	f.link.write(appendNumber(nil, frameRevoke, foregroundNumber))
	time.AfterFunc(slack, f.link.kill)
}

// Ended returns a channel that receives the command's End after the command and all its descendants
// have exited. If the guard died, call [KillDescendants].
func (f *Foreground) Ended() <-chan End { return f.command.ended }

// Close shuts down the guard.
func (f *Foreground) Close() { f.link.close() }

// KillDescendants kills every descendant of this process and waits until none is left. It returns
// false if ctx is done and some cannot be killed.
func KillDescendants(ctx context.Context) bool {
	childless := make(chan struct{})
	go func() {
		defer close(childless)
		reapAll(func(int, syscall.WaitStatus) {})
	}()
	pause := minKillPause
	for {
		if killDescendants() && ctx.Err() != nil {
			return false
		}
		select {
		case <-childless:
			return true
		case <-time.After(pause):
			pause = min(2*pause, maxSurvivorPause)
		}
	}
}

// reapAll reaps the children of this process until there are none.
func reapAll(reaped func(pid int, status syscall.WaitStatus)) {
	for {
		dead, err := nextExit()
		if err != nil {
			return
		}
		reaped(dead.pid, dead.reap())
	}
}
