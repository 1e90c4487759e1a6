package guard

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// ErrShutdown is the cause that [Command.Wait] returns if a batch system or service manager has signaled
// all of the owner's processes. The command's exit code then does not show whether it has finished.
var ErrShutdown = errors.New("stopped by a signal to all of the worker's processes, such as a preemption or a shutdown")

// shutdownEnv names the environment variable with which an owner asks for "interrupted" frames. Older
// owners would reject them.
const shutdownEnv = "MW_GUARD_SHUTDOWN"

// shutdownWindow is the longest expected time between the first and the last signal of a shutdown.
const shutdownWindow = time.Second

// confirmationWindow is how long after its own signal the guard waits for the owner to confirm a shutdown.
const confirmationWindow = 3 * time.Second

// suspicionWindow is how long a command is expected to need for handling the signal of a shutdown.
const suspicionWindow = time.Minute

// ownerNumber replaces the command number in a "signal" frame if the owner itself is stopping. Older guards
// ignore that frame.
const ownerNumber = 0

// minSyncAge is the age from which the exit of a command is worth a call of syncSignals.
const minSyncAge = 20 * time.Millisecond

// minHoldAge is the age from which an ordinary exit may be held; see holdTime.
const minHoldAge = 100 * time.Millisecond

// shutdownSignals lists the signals of a shutdown. SIGCONT only announces it: Slurm sends that signal
// before SIGTERM, and so does [Launcher.ExpectShutdown].
var shutdownSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGCONT}

// shutdownState records the signals that the guard itself has received. The guard has its own session
// and process name, so such a signal was most likely sent to the commands too. It is a shutdown only if the
// owner is stopping as well, because a command can signal the guard with "kill $PPID".
type shutdownState struct {
	signals chan os.Signal // nil if detection is off; received from only under guard.mu

	// These fields are guarded by guard.mu.
	announced, signaled, began time.Time
	confirmed                  bool // the owner is stopping
}

// watchShutdown turns on the detection of shutdowns.
func (g *guard) watchShutdown() {
	_ = os.WriteFile("/proc/self/comm", []byte("task-guard"), 0) // "killall mw" must only drain the worker.
	arrived := make(chan os.Signal, 1)
	g.shutdown.signals = make(chan os.Signal, 16)
	signal.Notify(g.shutdown.signals, shutdownSignals...)
	signal.Notify(arrived, shutdownSignals...)
	go func() { // runs until the process exits
		for range arrived {
			g.syncSignals()
		}
	}()
}

// syncSignals handles all signals that have been sent to the guard. Without it, the exit of a command
// could overtake an earlier signal that is still in the kernel or in the Go runtime.
func (g *guard) syncSignals() {
	if g.shutdown.signals == nil {
		return
	}
	received := proc.Pending(shutdownSignals...)
	barrier := make(chan os.Signal, 1)
	signal.Notify(barrier, syscall.SIGTERM)
	signal.Stop(barrier) // waits until the runtime has delivered its queued signals

	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.shutdown.signals) > 0 {
		received = append(received, <-g.shutdown.signals)
	}
	for _, sig := range received {
		if sig == syscall.SIGCONT {
			g.shutdown.announced = time.Now()
			continue
		}
		g.shutdown.signaled = time.Now()
		for _, c := range g.children {
			c.holdUntil, c.suspectedAt = g.shutdown.signaled.Add(confirmationWindow), g.shutdown.signaled
			if c.pid != 0 && !c.lingering && !c.reaped {
				go g.clearSuspicion(c, c.suspectedAt, sig.(syscall.Signal)) // A stuck process can block readers of /proc.
			}
		}
		g.checkShutdownLocked()
	}
}

// clearSuspicion clears a command that the guard's signal would kill, because it could not exit with 0 after
// receiving that signal too.
func (g *guard) clearSuspicion(c *child, signaled time.Time, sig syscall.Signal) {
	first, ok := proc.Find(c.pid)
	g.mu.Lock()
	defer g.mu.Unlock()
	if ok && !first.Survives(sig) && c.suspectedAt.Equal(signaled) {
		c.suspectedAt = time.Time{}
	}
}

// checkShutdownLocked interrupts all commands if the guard was just signaled and the owner is stopping.
func (g *guard) checkShutdownLocked() {
	if !g.shutdown.confirmed || time.Since(g.shutdown.signaled) >= confirmationWindow {
		return
	}
	g.shutdown.began = time.Now()
	for _, c := range g.children {
		g.interruptLocked(c)
	}
}

// isUnconfirmed reports whether a shutdown may have begun whose signal has not reached the owner yet.
func (s *shutdownState) isUnconfirmed() bool {
	return !s.confirmed && (time.Since(s.announced) < shutdownWindow || time.Since(s.signaled) < confirmationWindow)
}

// Interrupted reports whether a shutdown has reached a command that [Command.Wait] was already stopping.
func (c *Command) Interrupted() bool { return len(c.interrupted) > 0 }

// interruptLocked starts a command's grace period without signaling it, and notifies the owner.
func (g *guard) interruptLocked(c *child) {
	if !c.reaped && !c.interrupted {
		c.stopping, c.interrupted = true, true
		g.events.send(appendNumber(nil, frameInterrupted, c.id))
	}
}

// refuseLocked reports whether a shutdown prevents a new command from starting. The refusal is sent at the
// end of the shutdown window, by when the owner has stopped accepting tasks.
func (g *guard) refuseLocked(c *child) bool {
	if g.shutdown.began.IsZero() || time.Since(g.shutdown.began) >= shutdownWindow {
		return false
	}
	g.interruptLocked(c)
	c.end.Unstarted = true
	time.AfterFunc(shutdownWindow-time.Since(g.shutdown.began), func() { g.notSpawned(c, nil, errNotAdmitted) })
	return true
}

// holdLocked returns how long to delay the report of a command whose first process has just exited.
func (g *guard) holdLocked(c *child) time.Duration {
	if g.shutdown.signals == nil {
		return 0
	}
	hasTrap := c.hadHandler || slices.ContainsFunc(c.Argv, trapsTermination)
	hold := max(holdTime(&c.end, time.Since(c.began), hasTrap), time.Until(c.holdUntil))
	return max(hold, g.shutdown.announcedHold())
}

// announcedHold returns how much longer the signals of an announced shutdown may take to arrive.
func (s *shutdownState) announcedHold() time.Duration {
	if s.announced.IsZero() {
		return 0
	}
	return shutdownWindow - time.Since(s.announced)
}

// holdTime returns how long the guard waits for its own signal after a command's exit, because an
// unannounced shutdown may reach the command first. The time grows with the likelihood that a signal has
// caused the exit. It is 0 for an ordinary short command.
func holdTime(e *End, ran time.Duration, hasTrap bool) time.Duration {
	const long = 10 * time.Second
	switch {
	case e.Terminated():
		return shutdownWindow
	case e.endedBy(syscall.SIGKILL):
		return shutdownWindow / 4
	case ran < minHoldAge:
		return 0
	case e.Code != 0 || e.Signal != 0 || hasTrap:
		return min(ran/10, shutdownWindow)
	case ran >= long:
		return min(ran/1000, shutdownWindow)
	}
	return 0
}

// trapsTermination reports whether a command line appears to trap SIGTERM. A false match only delays a report.
func trapsTermination(line string) bool {
	_, rest, _ := strings.Cut(line, "trap ")
	return strings.Contains(rest, "TERM")
}

// Terminated reports whether SIGTERM, SIGINT or SIGHUP has killed the command, or, according to a shell's
// exit code, its last program.
func (e *End) Terminated() bool {
	return e.endedBy(syscall.SIGTERM) || e.endedBy(syscall.SIGINT) || e.endedBy(syscall.SIGHUP)
}

func (e *End) endedBy(sig syscall.Signal) bool { return e.Signal == sig || e.Code == 128+int(sig) }

// ExpectShutdown announces that the owner is stopping. Its signal may be about to reach the commands
// and the guard too. For the next second, the guard delays the reports of exits.
func (l *Launcher) ExpectShutdown() {
	l.mu.Lock()
	p := l.link
	l.mu.Unlock()
	if p != nil {
		_ = p.cmd.Process.Signal(syscall.SIGCONT) // An exit can overtake a frame, but not a signal.
		p.write(appendCommand(nil, frameSignal, ownerNumber, int(syscall.SIGTERM)))
	}
}
