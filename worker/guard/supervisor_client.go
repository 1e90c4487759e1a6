package guard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/internal/sys/proc"
)

// minLifetime is the minimum interval between two starts of a guard process.
const minLifetime = time.Second

// typicalRequestSize is a buffer capacity that fits most "start" frames.
const typicalRequestSize = 1 << 10

// ErrClosed is returned by a Launcher that has been closed.
var ErrClosed = errors.New("guard: launcher closed")

var errNoProgram = errors.New("guard: no program to start")

// Launcher starts commands for a worker. It keeps one guard process running and sends the commands
// to it. Its methods are safe for concurrent use.
type Launcher struct {
	argv []string
	log  zerolog.Logger

	// revoked holds the number of the latest lease that the guard reported as ended. A newer number
	// replaces an unread one.
	revoked chan uint64

	commands atomic.Uint64 // the last command number assigned

	// mu guards the fields below. It is held while the launcher retires a guard, or starts a new guard and sends the
	// first lease; that write cannot block, because the pipe is empty. It is never held during a
	// write to a running guard, which may be stuck.
	mu       sync.Mutex
	sentinel *sentinel // nil if not started yet or unavailable
	instance string    // the worker instance name that was last sent to the sentinel
	link     *link
	started  time.Time // when the current guard process was started
	lease    lease     // the latest lease, which is sent to a replacement guard
	ended    uint64    // all leases up to this number were revoked by the owner
	held     *os.File  // the file passed to Launcher.Hold; may be nil
	closed   bool
}

// A lease limits the lifetime of the commands that carry its number.
type lease struct {
	number   uint64
	deadline int64         // on the boot-time clock
	slack    time.Duration // time after the deadline for the guard to confirm that the commands are dead
}

// NewLauncher returns a launcher. argv is the command line of a program that calls [Run].
func NewLauncher(argv []string, log zerolog.Logger) *Launcher {
	return &Launcher{argv: argv, log: log, revoked: make(chan uint64, 1)}
}

// Hold makes every guard and sentinel process inherit f, so that f is fully closed only after all
// of them have exited. Hold must be called before any other method. [Launcher.Close] closes f.
func (l *Launcher) Hold(f *os.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = f
}

// Ready starts the guard process, so that the first command does not wait for it.
func (l *Launcher) Ready() error {
	_, _, err := l.process()
	return err
}

// Start runs a command, starting the guard process if necessary. Restarts of the guard are limited
// to one per second. Start fails if no guard can be started or if ctx is done.
func (l *Launcher) Start(ctx context.Context, r Request) (*Command, error) {
	r.tag = tagOf(slices.Values(r.Env))
	for {
		p, pause, err := l.process()
		if err != nil {
			return nil, err
		}
		if p != nil {
			c := newCommand(l.commands.Add(1), r.tag, p)
			r.id = c.id
			l.Expect(instanceOf(r.tag))
			if p.add(c) {
				frames := make([]byte, 0, typicalRequestSize)
				if r.Tolerance.Kill > 0 {
					frames = appendTolerance(frames, r.Tolerance)
				}
				p.write(appendFrame(frames, frameStart, r.append))
				return c, nil
			}
		}
		if err := async.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// Extend sets the deadline of a lease. Lease numbers must increase, and only the newest lease can
// start commands. The guard kills the lease's commands at the deadline. If the guard has not
// confirmed the kill within the slack duration, the launcher kills the guard, which also kills the
// commands.
func (l *Launcher) Extend(number uint64, until time.Time, slack time.Duration) {
	next := lease{number, bootDeadline(until), slack}
	l.mu.Lock()
	ended := number <= l.ended
	if !ended {
		l.lease = next
	}
	p := l.link
	l.mu.Unlock()
	if p != nil && !ended {
		p.extend(next.number, next.deadline, next.slack)
	}
}

// bootDeadline converts t to the boot-time clock. It reads the boot-time clock before the Go clock,
// so a pause of this process between the two reads can only make the deadline earlier.
func bootDeadline(t time.Time) int64 {
	now := boottime.Now()
	return now + int64(time.Until(t))
}

// Revoked returns a channel that receives a lease's number after the guard has killed the lease's
// commands. This also happens when a lease expires, for example while this process is stopped.
func (l *Launcher) Revoked() <-chan uint64 { return l.revoked }

// Revoke kills the lease's commands that have no [Tolerance], and waits until they are dead. If the guard does not
// respond in time, it is killed.
func (l *Launcher) Revoke(number uint64) {
	l.mu.Lock()
	l.ended = max(l.ended, number)
	p := l.link
	l.mu.Unlock()
	if p == nil {
		return
	}
	done := p.awaitRevoked(number)
	p.write(appendNumber(nil, frameRevoke, number))
	select {
	case <-done:
	case <-p.dead:
	case <-time.After(responseTimeout):
		l.log.Error().Msg("guard is not responding; killing it")
		p.kill()
		<-p.dead
	}
}

// Close shuts down the guard process, which kills any remaining commands, and waits for it to exit.
func (l *Launcher) Close() {
	l.mu.Lock()
	l.closed = true
	p, s := l.link, l.sentinel
	held := l.held
	l.mu.Unlock()
	if held != nil {
		defer held.Close()
	}
	if s != nil {
		defer s.close() // runs after p.close, when the guard has killed all commands
	}
	if p != nil {
		p.close()
	}
}

// process returns the running guard, starting one if necessary. If the previous guard was started
// too recently, it returns the time to wait instead. It replaces an idle guard that cannot await background jobs.
func (l *Launcher) process() (p *link, pause time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isRetired := l.link != nil && l.link.ignoresJobWait && l.link.retireIfIdle()
	if isRetired {
		l.link.close()
	}
	if l.link != nil && !l.link.isGone() {
		return l.link, 0, nil
	}
	if l.closed {
		return nil, 0, ErrClosed
	}
	if len(l.argv) == 0 {
		return nil, 0, errNoProgram
	}
	if l.link != nil && !isRetired {
		if pause := minLifetime - time.Since(l.started); pause > 0 {
			return nil, pause, nil
		}
		l.log.Warn().Msg("guard process died; restarting it")
	}
	l.started = time.Now()
	p, err = startLink(helperCommand(l.argv), l.connectLocked, l.onRevoked, l.log)
	if err != nil {
		return nil, 0, fmt.Errorf("start guard process: %w", err)
	}
	l.link = p
	if l.lease.number > l.ended {
		p.extend(l.lease.number, l.lease.deadline, l.lease.slack)
	}
	return p, 0, nil
}

// helperCommand returns the command for a guard or sentinel process. The process gets its own
// session, so that signals from the terminal do not reach it, and a minimal environment without
// secrets.
func helperCommand(argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	cmd.Env = Inherited("PATH", "HOME", "LANG", "USER", "TMPDIR")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// connectLocked passes the request and event pipes to a new guard. It also passes the sentinel's
// pipe, which the guard holds open until it exits.
func (l *Launcher) connectLocked(cmd *exec.Cmd, requests, events *os.File) {
	cmd.Stdin, cmd.Stdout = requests, events
	cmd.Env = append(cmd.Env, usageEnv+"=1", shutdownEnv+"=1")
	if l.held != nil {
		cmd.ExtraFiles = append(cmd.ExtraFiles, l.held)
	}
	if l.sentinel == nil && hasTags {
		s, err := newSentinel(l.argv, cmd.ExtraFiles...)
		if err != nil {
			l.log.Warn().Err(err).Msg(NoSentinel)
			return
		}
		l.sentinel = s
	}
	if l.sentinel == nil {
		return
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, l.sentinel.w)
	if l.link == nil {
		const first = 3 // descriptor number of the first entry in ExtraFiles
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", sentinelFDEnv, first+len(cmd.ExtraFiles)-1))
	} else { // a replacement guard cannot report a clean exit for the previous guard
		l.sentinel.send("")
	}
}

// NoSentinel is the warning to log if a worker's instance names cannot be recorded. The names are
// needed to find leftover processes after the worker and its guard are killed together.
const NoSentinel = "what commands start may outlive a kill of worker and guard together"

// Expect starts the sentinel if necessary and registers a worker instance with it. [Launcher.Start]
// does this automatically, but calling Expect early makes the first command start sooner.
func (l *Launcher) Expect(instance string) {
	l.mu.Lock()
	s, isNew := l.sentinel, instance != "" && instance != l.instance
	if isNew {
		l.instance = instance
	}
	l.mu.Unlock()
	if s == nil || !isNew {
		return
	}
	if err := s.add(instance); err != nil {
		l.log.Warn().Err(err).Msg(NoSentinel)
	}
}

func (l *Launcher) onRevoked(number uint64) {
	for {
		select {
		case l.revoked <- number:
			return
		case <-l.revoked: // discard an older number
		}
	}
}

// killTimeout is how long a command may survive SIGKILL before it is considered stuck. Such a
// process is blocked in a system call and will never execute another instruction.
const killTimeout = 10 * time.Second

// Command is the owner's handle for a command that runs in a guard.
type Command struct {
	id    uint64
	tag   string
	link  *link
	pid   int      // 0 until the guard reports the start; guarded by link.mu
	ended chan End // buffered; receives exactly one value

	interrupted chan struct{} // buffered; receives a value before the ended channel if there is a shutdown

	sampler atomic.Pointer[proc.Sampler] // set by Wait
	earlier proc.Usage                   // measured by the owner's previous programs
}

func newCommand(id uint64, tag string, p *link) *Command {
	return &Command{id: id, tag: tag, link: p, ended: make(chan End, 1), interrupted: make(chan struct{}, 1)}
}

// Wait waits for the command to exit. If ctx is done first, Wait sends SIGTERM to all of the command's
// processes, and SIGKILL to those that are left after the grace period. The cause result is the context's
// cause in that case, [ErrShutdown] after a shutdown, and nil if the command exited by itself.
func (c *Command) Wait(ctx context.Context, grace time.Duration) (e End, cause error) {
	sampler := proc.StartSampler(c.PID)
	c.sampler.Store(sampler)
	defer func() { e.Usage = e.Usage.Max(sampler.Stop()).Max(c.earlier) }()
	select {
	case e = <-c.ended:
	case <-c.interrupted:
		return c.awaitShutdown(ctx, grace), ErrShutdown
	case <-ctx.Done():
		if e = c.stop(grace); !e.finished {
			return e, context.Cause(ctx)
		}
	}
	if len(c.interrupted) > 0 {
		return e, ErrShutdown
	}
	return e, nil
}

// awaitShutdown gives a command the grace period to handle the signal of a shutdown, because a second
// signal could abort its cleanup. It then stops the command as usual, in case the signal has missed it.
func (c *Command) awaitShutdown(ctx context.Context, grace time.Duration) End {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	select {
	case e := <-c.ended:
		return e
	case <-ctx.Done():
		return c.stop(grace)
	}
}

// stop sends SIGTERM, and SIGKILL after the grace period, and waits for the command to exit.
func (c *Command) stop(grace time.Duration) End {
	c.signal(syscall.SIGTERM)
	timeout := time.NewTimer(grace)
	defer timeout.Stop()
	select {
	case e := <-c.ended:
		return e
	case <-timeout.C:
	}
	before, _ := c.link.extensions()
	c.signal(syscall.SIGKILL)
	timeout.Reset(killTimeout)
	for {
		select {
		case e := <-c.ended:
			return e
		case <-timeout.C:
		}
		// If the guard has acknowledged a later lease extension, it has also sent the SIGKILL.
		if _, acked := c.link.extensions(); acked > before {
			return End{id: c.id, Signal: syscall.SIGKILL, Stuck: true}
		}
		timeout.Reset(time.Second)
	}
}

// PID returns the command's process ID, or 0 if the guard has not reported it or the process has exited.
func (c *Command) PID() int {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	return c.pid
}

// signal signals the command, if it has not ended.
func (c *Command) signal(sig syscall.Signal) {
	c.link.write(appendCommand(nil, frameSignal, c.id, int(sig)))
}
