package guard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/boottime"
	"github.com/mwqueue/mw/internal/sysmon"
)

// patience is how long a guard may take to read a request, and to kill what it is
// told to kill. One that is stopped or stuck longer is killed itself.
const patience = 2 * time.Second

// link is the owner's side of one guard process, from its start to its death.
type link struct {
	cmd       *exec.Cmd
	log       zerolog.Logger
	onRevoked func(lease uint64)
	in        *os.File
	requests  *sysmon.Stream // writes to in without waiting
	dead      chan struct{}  // closed by readLoop when the process is dead

	writing sync.Mutex // held while writing to in

	mu       sync.Mutex // protects the fields below
	commands map[uint64]*Command
	waiting  map[uint64]chan struct{} // closed when the commands of that lease are dead
	ready    bool                     // the guard has said so
	gone     bool
	watchdog watchdog
	alarm    *time.Timer // calls check when the watchdog says
}

// connectFunc gives a process the two pipes, before its start: the one from which
// it reads requests, and the one to which it writes events.
type connectFunc func(cmd *exec.Cmd, requests, events *os.File)

// startLink starts a guard process.
func startLink(cmd *exec.Cmd, connect connectFunc, onRevoked func(uint64), log zerolog.Logger) (*link, error) {
	inR, inW, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer inR.Close()
	outR, outW, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, inW.Close())
	}
	defer outW.Close()
	connect(cmd, inR, outW)
	requests, inErr := sysmon.NewStream(inW)
	events, outErr := sysmon.NewStream(outR)
	if err = errors.Join(inErr, outErr); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, inW.Close(), outR.Close())
	}
	p := &link{
		cmd: cmd, log: log, onRevoked: onRevoked, in: inW, requests: requests, dead: make(chan struct{}),
		commands: make(map[uint64]*Command), waiting: make(map[uint64]chan struct{}),
	}
	p.alarm = time.AfterFunc(time.Hour, p.check) // stopped by died
	go p.readLoop(outR, events)                  // ends with the process
	return p, nil
}

// readLoop reads the guard's events from the stream of out until the guard is dead.
func (p *link) readLoop(out *os.File, stream *sysmon.Stream) {
	events := newFrameReader(stream)
	for {
		kind, payload, err := events.next()
		if err == nil {
			err = p.handle(kind, payload)
		}
		if err != nil {
			break
		}
	}
	p.kill()
	awaitExit(p.cmd)
	p.died()
	_ = p.cmd.Wait()
	_ = out.Close()
	_ = p.in.Close()
	close(p.dead)
}

func (p *link) handle(kind byte, payload []byte) error {
	if kind == frameRevoked {
		lease, err := decodeNumber(payload)
		if err != nil {
			return err
		}
		p.revoked(lease)
		p.onRevoked(lease)
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch kind {
	case frameReady:
		p.ready = true
	case frameExtended:
		lease, deadline, err := decodeLease(payload)
		if err != nil {
			return err
		}
		p.watchdog.answered(lease, deadline)
	case frameStarted:
		id, pid, err := decodeCommand(payload)
		if err != nil {
			return err
		}
		if c := p.commands[id]; c != nil {
			c.pid = pid
		}
	case frameEnded:
		var e End
		if err := e.decode(payload); err != nil {
			return err
		}
		if c := p.commands[e.id]; c != nil {
			delete(p.commands, e.id)
			c.ended <- e
		}
	default:
		return fmt.Errorf("%w: kind %q", errFrame, kind)
	}
	return nil
}

// died ends the commands of a guard that is dead. On Linux the kernel has killed the
// commands themselves.
func (p *link) died() {
	p.mu.Lock()
	p.gone = true // nothing is added any more
	p.alarm.Stop()
	ready := p.ready
	orphaned := p.commands
	p.commands = nil
	p.mu.Unlock()

	var pids []int
	tags := make(map[string]bool)
	for _, c := range orphaned {
		if c.pid > 0 {
			pids = append(pids, c.pid)
		}
		if c.tag != "" {
			tags[c.tag] = true
		}
	}
	if len(orphaned) > 0 {
		killGroups(p.cmd.Process.Pid, pids)
	}
	if len(tags) > 0 {
		killTagged(func(tag string) bool { return tags[tag] })
	}
	for id, c := range orphaned {
		c.ended <- End{id: id, GuardDied: true, Unstarted: !ready}
	}
}

// add notes a command that is about to be sent. It fails if the guard is dead.
func (p *link) add(c *Command) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone {
		return false
	}
	p.commands[c.id] = c
	return true
}

func (p *link) isGone() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}

// awaitRevoked returns a channel that is closed when the lease's processes are
// dead.
func (p *link) awaitRevoked(lease uint64) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	done := p.waiting[lease]
	if done == nil {
		done = make(chan struct{})
		p.waiting[lease] = done
	}
	return done
}

func (p *link) revoked(upTo uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watchdog.revoked(upTo)
	for lease, done := range p.waiting {
		if lease <= upTo {
			close(done)
			delete(p.waiting, lease)
		}
	}
}

// extend sends the new deadline of a lease, and makes sure that the guard keeps it.
func (p *link) extend(lease uint64, deadline int64, slack time.Duration) {
	p.mu.Lock()
	p.watchdog.extended(lease, deadline, slack)
	if !p.gone && !p.watchdog.late {
		p.alarm.Reset(max(0, time.Duration(p.watchdog.due-boottime.Now())))
	}
	p.mu.Unlock()
	p.write(appendLease(nil, frameExtend, lease, deadline))
}

// check kills the guard if the watchdog says so. The alarm calls it.
func (p *link) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	again, kill := p.watchdog.check(boottime.Now())
	switch {
	case p.gone:
	case kill:
		p.log.Error().Msg("guard is silent past its lease: killed")
		p.kill()
	case again > 0:
		p.alarm.Reset(again)
	}
}

// extensions returns how many extensions were sent, and how many the guard has
// answered. It answers one after it has done what was asked before.
func (p *link) extensions() (sent, heard uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watchdog.sent, p.watchdog.heard
}

// write sends a frame. A guard that does not read is killed: the ends of its
// commands are reported by that.
func (p *link) write(frame []byte) {
	p.writing.Lock()
	defer p.writing.Unlock()
	rest := frame[p.requests.TryWrite(frame):]
	if len(rest) == 0 {
		return
	}
	_ = p.in.SetWriteDeadline(time.Now().Add(patience))
	if _, err := p.in.Write(rest); err != nil {
		p.kill()
	}
	_ = p.in.SetWriteDeadline(time.Time{}) // which TryWrite would meet
}

// kill kills the process. The kernel kills its commands in turn.
func (p *link) kill() { _ = p.cmd.Process.Kill() }

// close lets the guard end, which kills what is left of its commands, and waits
// for it.
func (p *link) close() {
	_ = p.in.Close()
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	select {
	case <-p.dead:
	case <-timeout.C:
		p.kill()
		<-p.dead
	}
}
