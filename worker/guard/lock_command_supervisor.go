package guard

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/internal/sys/proc"
)

const (
	// groupWait is how long the guard waits before it forwards a signal from the owner. If the
	// guard itself receives the same signal meanwhile, the signal was sent to the whole process
	// group, for example by a terminal. The command has then already received it.
	groupWait = 50 * time.Millisecond

	// maxSurvivorPause is the longest delay between attempts to kill surviving processes.
	maxSurvivorPause = 200 * time.Millisecond

	// maxDenied is how often a kill may fail for lack of permission before the surviving processes
	// are considered unkillable.
	maxDenied = 4
)

// ErrUnkillable is the error that corresponds to [End.Unkillable].
var ErrUnkillable = errors.New("the command or one of its descendants is running as another user and cannot be killed")

// ForegroundSignals returns the signals that the owner forwards to a foreground command.
func ForegroundSignals() []os.Signal {
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}
	if signal.Ignored(syscall.SIGHUP) { // Under nohup(1), the command must inherit the ignored signal.
		return signals
	}
	return append(signals, syscall.SIGHUP)
}

// foreground is the state of a foreground command's guard. One event loop owns it, and returns when
// the command and all its descendants have exited.
//
//	extend, alarm  -> SIGTERM before the deadline, SIGKILL at the deadline
//	signal         -> forward it, unless the command has already received it
//	revoke, EOF    -> SIGKILL to all descendants
//	command exits  -> SIGKILL to all remaining descendants, once they have handled their signal
//	no killable children are left -> report the exit
type foreground struct {
	events io.Writer
	alarm  *boottime.Alarm
	lease  foregroundLease
	pid    int // the command's PID; 0 after it was reaped
	end    End

	ownerDead bool
	received  map[os.Signal]time.Time // when the guard itself last received each signal
	forward   chan syscall.Signal     // signals from the owner, delayed by groupWait
	kill      <-chan time.Time        // fires when it is time to kill again; nil before the first kill
	pause     time.Duration           // the current delay between kills
	denied    int                     // kills that failed for lack of permission since timeIsOver became true

	terminated []proc.Process   // the processes to which the guard has sent SIGTERM
	exited     time.Time        // when the command exited
	cleanup    <-chan time.Time // fires when it is time to call awaitCleanup
}

// message is a frame from the owner.
type message struct {
	kind    byte
	payload []byte
}

// RunForeground runs the guard process of a foreground command. It runs the command until it exits
// or its lease expires, and returns the guard's exit code. It reads requests from file descriptor 3
// and writes events to descriptor 4.
func RunForeground(path string, argv []string) int {
	const requests, events = 3, 4
	syscall.CloseOnExec(requests)
	syscall.CloseOnExec(events)
	if err := runForeground(os.NewFile(requests, "requests"), os.NewFile(events, "events"), path, argv); err != nil {
		fmt.Fprintln(os.Stderr, "mw: guard:", err)
		return 1
	}
	return 0
}

func runForeground(in io.Reader, out io.Writer, path string, argv []string) error {
	runtime.LockOSThread() // the kernel kills the command when the forking thread exits
	signals := make(chan os.Signal, 16)
	// Catch these signals instead of ignoring them, because the command would inherit an ignored
	// disposition.
	signal.Notify(signals, append(ForegroundSignals(), syscall.SIGTSTP, syscall.SIGPIPE)...)
	if err := adoptOrphans(); err != nil {
		return fmt.Errorf("become subreaper: %w", err)
	}
	alarm, err := boottime.NewAlarm()
	if err != nil {
		return err
	}
	if _, err := out.Write(appendReady(nil)); err != nil {
		return fmt.Errorf("write to owner: %w", err)
	}
	g := &foreground{
		events: out, alarm: alarm, end: End{id: foregroundNumber},
		received: make(map[os.Signal]time.Time), forward: make(chan syscall.Signal, 16),
	}
	requests := make(chan message)
	go readMessages(in, requests)
	for g.lease.deadline == 0 && !g.ownerDead {
		g.serve(<-requests)
	}
	if !g.timeIsOver() && g.start(path, argv) {
		g.run(requests, signals)
	}
	switch {
	case !g.ownerDead:
		_, err = out.Write(appendFrame(nil, frameEnded, g.end.append))
		return err
	case g.end.Unkillable: // the owner is dead, so the guard has to report this error itself
		return ErrUnkillable
	}
	return nil
}

// start starts the command. On failure it records the error in g.end and returns false.
func (g *foreground) start(path string, argv []string) bool {
	pid, err := forkExec(path, argv, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: foregroundAttr()})
	if err != nil {
		g.end.Errno = syscall.EIO
		errors.As(err, &g.end.Errno)
		return false
	}
	g.pid = pid
	return true
}

// readMessages forwards the owner's frames to messages until the pipe closes.
func readMessages(in io.Reader, messages chan<- message) {
	defer close(messages)
	for frames := newFrameReader(in); ; {
		kind, payload, err := frames.next()
		if err != nil {
			return
		}
		messages <- message{kind, append([]byte(nil), payload...)}
	}
}

// run is the event loop. It returns when the command and all its descendants have exited.
func (g *foreground) run(requests <-chan message, signals <-chan os.Signal) {
	fired := make(chan struct{})
	go func() { // runs until the process exits
		for g.alarm.Wait() == nil {
			fired <- struct{}{}
		}
	}()
	ended := make(chan syscall.WaitStatus) // unbuffered, so that the exit status arrives before the childless channel is closed
	childless := make(chan struct{})
	command := g.pid
	go func() { // exits when no children are left
		defer close(childless)
		reapAll(func(pid int, status syscall.WaitStatus) {
			if pid == command {
				ended <- status
			}
		})
	}()
	for {
		select {
		case m := <-requests:
			if g.serve(m); g.ownerDead {
				requests = nil
			}
		case <-fired:
			g.checkLease()
		case sig := <-signals:
			g.received[sig] = time.Now()
		case sig := <-g.forward:
			g.forwardSignal(sig)
		case <-g.cleanup:
			g.awaitCleanup()
		case status := <-ended:
			g.ended(status)
		case <-g.kill:
			if g.killAgain(); g.end.Unkillable {
				return
			}
		case <-childless:
			return
		}
	}
}

// serve handles one request from the owner. The zero message means that the owner is dead.
func (g *foreground) serve(m message) {
	switch m.kind {
	case frameWarn:
		if warning, err := decodeNumber(m.payload); err == nil {
			g.lease.warning = int64(warning)
		}
	case frameExtend:
		lease, deadline, err := decodeLease(m.payload)
		if err != nil {
			break
		}
		g.lease.extend(deadline)
		_, _ = g.events.Write(appendLease(nil, frameExtended, lease, deadline))
		g.checkLease()
	case frameSignal:
		if _, sig, err := decodeCommand(m.payload); err == nil {
			time.AfterFunc(groupWait, func() { g.forward <- syscall.Signal(sig) })
		}
	case frameRevoke:
		g.end.Revoked = true
		g.killAll()
	default:
		g.ownerDead = true
		g.killAll()
	}
}

// checkLease sends any signal that the lease requires and sets the alarm for the next one.
func (g *foreground) checkLease() {
	sig, again := g.lease.due(boottime.Now())
	switch sig {
	case syscall.SIGKILL:
		g.end.Revoked = true
		g.killAll()
	case syscall.SIGTERM:
		g.end.Warned = true
		g.signal(sig)
	}
	if again > 0 {
		_ = g.alarm.Set(again) // cannot fail for a valid time
	}
}

// ended records the command's exit status and schedules the kill of its remaining descendants.
func (g *foreground) ended(status syscall.WaitStatus) {
	g.pid = 0 // the PID may be reused from here on
	g.exited = time.Now()
	if status.Signaled() {
		g.end.Signal = status.Signal()
	} else {
		g.end.Code = status.ExitStatus()
	}
	g.cleanup = time.After(groupWait) // The exit may have overtaken a signal to the whole group.
}

// killAll kills all descendants, and makes the event loop repeat the kill until none is left.
func (g *foreground) killAll() {
	if g.kill == nil {
		killDescendants()
		g.pause = minKillPause
		g.kill = time.After(g.pause)
	}
}

// killAgain kills the remaining descendants. If some cannot be killed, the guard waits for them
// while the lease is valid, and gives up afterwards.
func (g *foreground) killAgain() {
	if killDescendants() && g.timeIsOver() {
		g.denied++
		g.end.Unkillable = g.denied == maxDenied
	}
	g.pause = min(2*g.pause, maxSurvivorPause)
	g.kill = time.After(g.pause)
}

// timeIsOver reports whether the command has lost the right to run.
func (g *foreground) timeIsOver() bool { return g.end.Revoked || g.end.Warned || g.ownerDead }
