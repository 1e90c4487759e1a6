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
// call to Extend. The warning parameter is how long before the lease's deadline the guard sends
// SIGTERM to the command. argv is the command line of a program that passes its additional
// arguments to [RunForeground].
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

// Extend sets the command's deadline. It has no effect once the guard has sent the warning SIGTERM.
// After the deadline, the guard must confirm that all processes are dead. If it has not done so
// within the slack duration, the guard is killed.
func (f *Foreground) Extend(until time.Time, slack time.Duration) {
	f.link.extend(foregroundNumber, bootDeadline(until), slack)
}

// Signal forwards a signal to the command. If the signal was sent to the whole process group, the
// command has already received it, and it is not sent again.
func (f *Foreground) Signal(sig syscall.Signal) { f.command.signal(sig) }

// Kill kills the command and its descendants. If the guard has not exited within the slack
// duration, it is killed too.
func (f *Foreground) Kill(slack time.Duration) {
	f.link.write(appendNumber(nil, frameRevoke, foregroundNumber))
	time.AfterFunc(slack, f.link.kill)
}

// Ended returns a channel that receives an [End] after the command and all its descendants have
// exited. If the End reports that the guard died, call [KillDescendants].
func (f *Foreground) Ended() <-chan End { return f.command.ended }

// Close shuts down the guard.
func (f *Foreground) Close() { f.link.close() }

// KillDescendants kills every descendant of this process and waits until none is left. It returns
// false if some descendants cannot be killed and are still alive when ctx is done.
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
		status, _ := dead.reap()
		reaped(dead.pid, status)
	}
}
