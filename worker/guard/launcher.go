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

	"github.com/mwqueue/mw/boottime"
)

// minLifetime is the shortest time between two starts of a guard process.
const minLifetime = time.Second

// usualRequest is room for the frames of most requests.
const usualRequest = 1 << 10

// ErrClosed says that the launcher is closed.
var ErrClosed = errors.New("guard: launcher closed")

var errNoProgram = errors.New("guard: no program to start")

// Launcher starts commands for a worker: it keeps one guard process running, and
// sends them to it. Its methods may be called from any goroutine.
type Launcher struct {
	argv []string
	log  zerolog.Logger

	// revoked has the number of a lease whose end the guard has reported. Room for
	// one; a newer one replaces it.
	revoked chan uint64

	commands atomic.Uint64 // the last number given to a command

	// mu protects the fields below. It is held while a guard process is started and
	// sent its first lease, for which its empty pipe has room; not while writing to a
	// guard that runs, which may be stuck.
	mu       sync.Mutex
	sentinel *sentinel // nil: not started yet, or it cannot be
	instance string    // the last one that the sentinel was told
	link     *link
	started  time.Time // of link
	lease    lease     // the last one, for a guard that starts later
	ended    uint64    // leases up to this one were ended by us
	held     *os.File  // see Hold; may be nil
	closed   bool
}

// lease is how long the commands that have its number may live.
type lease struct {
	number   uint64
	deadline int64         // a boottime
	slack    time.Duration // after the deadline, for the guard to report that all are dead
}

// NewLauncher makes a launcher. argv is the command line of a program that calls
// [Run].
func NewLauncher(argv []string, log zerolog.Logger) *Launcher {
	return &Launcher{argv: argv, log: log, revoked: make(chan uint64, 1)}
}

// Hold has every process that keeps commands, guards and sentinels, hold f open as long as
// it lives: so f tells others when the last one has ended. It must be called before
// anything else. Close closes f.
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

// Start runs a command. It starts the guard process if there is none, and waits
// before it replaces one that died young. The error says that there can be none, or
// why ctx has ended.
func (l *Launcher) Start(ctx context.Context, r Request) (*Command, error) {
	r.tag = tagOf(slices.Values(r.Env))
	for {
		p, pause, err := l.process()
		if err != nil {
			return nil, err
		}
		if p != nil {
			c := &Command{id: l.commands.Add(1), tag: r.tag, link: p, ended: make(chan End, 1)}
			r.id = c.id
			l.Expect(instanceOf(r.tag))
			if p.add(c) {
				p.write(appendFrame(make([]byte, 0, usualRequest), frameStart, r.append))
				return c, nil
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Extend lets the commands of a lease live until a time. Numbers of leases grow: a
// newer lease ends the older ones' right to start commands. When the time passes the
// guard kills them; if it has not said within slack that they are dead, it is killed
// itself, and they with it.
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

// bootDeadline translates a time to boottime. It reads that clock first: if this
// process is stopped between the two readings, the deadline only gets earlier.
func bootDeadline(t time.Time) int64 {
	now := boottime.Now()
	return now + int64(time.Until(t))
}

// Revoked has the numbers of leases whose commands the guard has killed, also by
// itself: because the deadline has passed while this process was not looking.
func (l *Launcher) Revoked() <-chan uint64 { return l.revoked }

// Revoke kills every command of the lease and returns when they are dead. A guard
// that does not do so in time is killed itself.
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
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	select {
	case <-done:
	case <-p.dead:
	case <-timeout.C:
		l.log.Error().Msg("guard does not answer: killed")
		p.kill()
		<-p.dead
	}
}

// Close ends the guard process, which kills what is left of the commands, and waits
// for it.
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
		defer s.close() // when the guard has killed everything
	}
	if p != nil {
		p.close()
	}
}

// process returns the guard process that lives, or starts one, or says how long to
// wait until it may start the next.
func (l *Launcher) process() (p *link, pause time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.link != nil && !l.link.isGone() {
		return l.link, 0, nil
	}
	if l.closed {
		return nil, 0, ErrClosed
	}
	if len(l.argv) == 0 {
		return nil, 0, errNoProgram
	}
	if l.link != nil {
		if pause := minLifetime - time.Since(l.started); pause > 0 {
			return nil, pause, nil
		}
		l.log.Warn().Msg("guard process died: started again")
	}
	l.started = time.Now()
	p, err = startLink(helper(l.argv), l.connectLocked, l.onRevoked, l.log)
	if err != nil {
		return nil, 0, fmt.Errorf("start guard process: %w", err)
	}
	l.link = p
	if l.lease.number > l.ended {
		p.extend(l.lease.number, l.lease.deadline, l.lease.slack)
	}
	return p, 0, nil
}

// helper is the command line of a guard or a sentinel. It gets a session of its own,
// so that what is typed at this process's terminal does not reach it, and none of
// this process's environment that may be secret.
func helper(argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	cmd.Env = Inherited("PATH", "HOME", "LANG", "USER", "TMPDIR")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// connectLocked gives a guard its pipes, and the sentinel's pipe to hold open as
// long as it lives.
func (l *Launcher) connectLocked(cmd *exec.Cmd, requests, events *os.File) {
	cmd.Stdin, cmd.Stdout = requests, events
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
		const first = 3 // the descriptor of the first extra file
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", nothingEnv, first+len(cmd.ExtraFiles)-1))
	} else { // it can vouch for itself only, not for what the one before it has left
		l.sentinel.tell("")
	}
}

// NoSentinel is what to log when the instances of a worker cannot be remembered for
// when it is killed.
const NoSentinel = "what commands start may outlive a kill of worker and guard together"

// Expect makes sure that there is a sentinel which knows the instance. Start does so by
// itself; the first command starts sooner if it was done before.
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
		case <-l.revoked: // an older one
		}
	}
}
