package guard

import (
	"errors"
	"os"
	"os/exec"
	"time"

	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/internal/sys/proc"
)

// State is the state of a [Launcher] that an owner passes to its next program. Fields may only be added.
type State struct {
	PID              int // 0 if no guard is running
	Requests, Events handover.FD
	Commands         []savedCommand
	LastCommand      uint64
	Lease            uint64
	Deadline         int64
	Slack            time.Duration
	SetsUmask        bool // the guard supports [Request].Private
	AwaitsJobs       bool // the guard supports [Request].JobWait

	SentinelPID                 int
	SentinelRead, SentinelWrite handover.FD
	Instances                   []string
}

type savedCommand struct {
	ID    uint64
	Tag   string
	PID   int
	Usage proc.Usage
}

// Number identifies the command in the result of [Launcher.Adopt].
func (c *Command) Number() uint64 { return c.id }

// Save pauses the exchange with the guard, and returns the launcher's state. The guard keeps running the commands
// and copying their output. No call of [Launcher.Start] may be in progress.
func (l *Launcher) Save(h *handover.Handover) (State, error) {
	l.mu.Lock()
	p, sentinel := l.link, l.sentinel
	s := State{LastCommand: l.commands.Load(), Lease: l.lease.number, Deadline: l.lease.deadline, Slack: l.lease.slack}
	l.mu.Unlock()
	if sentinel != nil {
		sentinel.save(h, &s)
	}
	if p == nil || p.isGone() {
		return s, nil
	}
	if err := p.pause(h); err != nil {
		return s, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.PID, s.Requests, s.Events = p.cmd.Process.Pid, h.Add(p.in), h.Add(p.out)
	s.SetsUmask, s.AwaitsJobs = !p.ignoresPrivate, !p.ignoresJobWait
	for _, c := range p.commands {
		s.Commands = append(s.Commands, savedCommand{c.id, c.tag, c.pid, c.earlier.Max(c.sampler.Load().Peak())})
	}
	return s, nil
}

// pause waits until the event pipe is empty, and blocks all further requests.
func (p *link) pause(h *handover.Handover) error {
	p.pauses++
	p.write(appendNumber(nil, framePause, p.pauses))
	p.writing.Lock()
	h.OnAbort(func() {
		p.writing.Unlock()
		p.write(appendNumber(nil, framePause, 0))
	})
	for timeout := time.After(responseTimeout); p.lastPause.Load() != p.pauses; {
		select {
		case <-p.paused:
		case <-timeout:
			return errors.New("the guard process is not responding")
		}
	}
	return nil
}

func (s *sentinel) save(h *handover.Handover, to *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to.SentinelRead, to.SentinelWrite, to.Instances = h.Add(s.r), h.Add(s.w), s.instances
	if s.isRunningLocked() {
		to.SentinelPID = s.cmd.Process.Pid
	}
}

// Adopt takes over the guard of this process's previous program, and returns its commands by number. Only
// [Launcher.Hold] may be called before it. A guard without commands is replaced, so that it is upgraded too.
func (l *Launcher) Adopt(s State) (map[uint64]*Command, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commands.Store(s.LastCommand)
	l.lease = lease{s.Lease, s.Deadline, s.Slack}
	if s.SentinelRead != 0 {
		l.sentinel = &sentinel{argv: l.argv, r: s.SentinelRead.File("pipe"), w: s.SentinelWrite.File("pipe"), instances: s.Instances}
		if l.held != nil {
			l.sentinel.held = []*os.File{l.held}
		}
		if s.SentinelPID != 0 {
			l.sentinel.watchLocked(existingChild(s.SentinelPID))
		}
	}
	if s.PID == 0 {
		return nil, nil
	}
	p, err := newLink(existingChild(s.PID), s.Requests.File("pipe"), s.Events.File("pipe"), l.onRevoked, l.log)
	if err != nil {
		return nil, err
	}
	p.ready, p.ignoresPrivate, p.ignoresJobWait = true, !s.SetsUmask, !s.AwaitsJobs
	commands := make(map[uint64]*Command)
	for _, saved := range s.Commands {
		c := newCommand(saved.ID, saved.Tag, p)
		c.pid, c.earlier = saved.PID, saved.Usage
		commands[c.id], p.commands[c.id] = c, c
	}
	p.listen()
	if len(commands) == 0 {
		if p.close(); l.sentinel != nil {
			l.sentinel.close()
			l.sentinel = nil
		}
		return nil, nil
	}
	l.link = p
	p.write(appendNumber(nil, framePause, 0))
	p.extend(s.Lease, s.Deadline, s.Slack)
	return commands, nil
}

// IgnoresPrivate reports whether the running guard was adopted from a version without [Request].Private.
func (l *Launcher) IgnoresPrivate() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.link != nil && l.link.ignoresPrivate && !l.link.isGone()
}

// existingChild returns a command that can signal and wait for a running child of this process.
func existingChild(pid int) *exec.Cmd {
	process, _ := os.FindProcess(pid) // never fails on Unix
	return &exec.Cmd{Process: process}
}

// pause acknowledges a pause and withholds all later frames. The number 0 ends the pause.
func (o *outbox) pause(number uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.paused = number != 0; o.paused {
		o.sendLocked(appendNumber(nil, framePaused, number))
	} else {
		o.sendLocked(o.withheld)
		o.withheld = nil
	}
}
