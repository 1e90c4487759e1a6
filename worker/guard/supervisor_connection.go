package guard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/internal/sys/socket"
)

// responseTimeout is how long a guard may take to read a request or to kill commands. A guard that
// takes longer is killed.
const responseTimeout = 2 * time.Second

// link is the owner's connection to one guard process.
type link struct {
	cmd       *exec.Cmd
	log       zerolog.Logger
	onRevoked func(lease uint64)
	in, out   *os.File
	events    *socket.RawStream
	requests  *socket.RawStream // non-blocking writer for the request pipe
	dead      chan struct{}     // closed by readLoop when the process is dead

	ignoresPrivate bool // see Launcher.IgnoresPrivate; constant
	ignoresJobWait bool // the guard was adopted from a version without Request.JobWait; constant

	pauses    uint64        // the number of the latest pause; owned by Launcher.Save
	lastPause atomic.Uint64 // the latest pause that the guard has acknowledged
	paused    chan struct{} // signaled after lastPause has changed

	writing sync.Mutex // serializes writes to the request pipe

	mu       sync.Mutex // protects the fields below
	commands map[uint64]*Command
	waiting  map[uint64]chan struct{} // by lease; closed when the lease's commands are dead
	ready    bool                     // the guard's "ready" frame has arrived
	gone     bool
	watchdog watchdog
	alarm    *time.Timer // calls link.check at the watchdog's next deadline
}

// A connectFunc attaches the request and event pipes to a guard process before it starts.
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
	p, err := newLink(cmd, inW, outR, onRevoked, log)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, inW.Close(), outR.Close())
	}
	p.listen()
	return p, nil
}

func newLink(cmd *exec.Cmd, in, out *os.File, onRevoked func(uint64), log zerolog.Logger) (*link, error) {
	requests, inErr := socket.NewRawStream(in)
	events, outErr := socket.NewRawStream(out)
	return &link{
		cmd: cmd, log: log, onRevoked: onRevoked, in: in, out: out, requests: requests, events: events,
		dead: make(chan struct{}), paused: make(chan struct{}, 1),
		commands: make(map[uint64]*Command), waiting: make(map[uint64]chan struct{}),
	}, errors.Join(inErr, outErr)
}

// listen starts handling the events of a running guard.
func (p *link) listen() {
	p.alarm = time.AfterFunc(time.Hour, p.check) // stopped by handleDeath
	go p.readLoop()                              // exits when the guard dies
}

// readLoop handles the guard's events until the pipe closes, and then cleans up after the guard.
func (p *link) readLoop() {
	events := newFrameReader(p.events)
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
	p.handleDeath()
	_ = p.cmd.Wait()
	_ = p.out.Close()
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
		if !p.isGone() { // A retired guard revokes all leases when it exits.
			p.onRevoked(lease)
		}
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch kind {
	case frameReady:
		p.ready = true
	case framePaused:
		number, err := decodeNumber(payload)
		if err != nil {
			return err
		}
		p.lastPause.Store(number)
		async.Wake(p.paused)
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
	case frameInterrupted:
		id, err := decodeNumber(payload)
		if err != nil {
			return err
		}
		if c := p.commands[id]; c != nil {
			async.Wake(c.interrupted)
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

// handleDeath fails all commands of a dead guard and kills their remaining processes. On Linux the
// kernel has already killed each command's main process.
func (p *link) handleDeath() {
	p.mu.Lock()
	p.gone = true // makes link.add fail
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

// add registers a command before its request is sent to the guard. It returns false if the guard is
// dead.
func (p *link) add(c *Command) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone {
		return false
	}
	p.commands[c.id] = c
	return true
}

// retireIfIdle makes link.add fail if the guard has no commands, and reports whether it did. The caller must
// then close the link.
func (p *link) retireIfIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone || len(p.commands) > 0 {
		return false
	}
	p.gone = true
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

// extend sends a lease's new deadline and arms the watchdog that enforces it.
func (p *link) extend(lease uint64, deadline int64, slack time.Duration) {
	p.mu.Lock()
	p.watchdog.extended(lease, deadline, slack)
	if !p.gone && !p.watchdog.late {
		p.alarm.Reset(max(0, time.Duration(p.watchdog.due-boottime.Now())))
	}
	p.mu.Unlock()
	p.write(appendLease(nil, frameExtend, lease, deadline))
}

// check kills the guard if the watchdog reports it as unresponsive. The alarm timer calls it.
func (p *link) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	again, kill := p.watchdog.check(boottime.Now())
	switch {
	case p.gone:
	case kill:
		p.log.Error().Msg("guard did not respond after its lease expired; killing it")
		p.kill()
	case again > 0:
		p.alarm.Reset(again)
	}
}

// extensions returns the number of lease extensions sent and acknowledged. An acknowledgment
// implies that the guard has handled all earlier requests.
func (p *link) extensions() (sent, acked uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watchdog.sent, p.watchdog.acked
}

// write sends a frame. If the guard does not read it in time, the guard is killed, which fails all
// of its commands.
func (p *link) write(frame []byte) {
	p.writing.Lock()
	defer p.writing.Unlock()
	rest := frame[p.requests.TryWrite(frame):]
	if len(rest) == 0 {
		return
	}
	_ = p.in.SetWriteDeadline(time.Now().Add(responseTimeout))
	if _, err := p.in.Write(rest); err != nil {
		p.kill()
	}
	_ = p.in.SetWriteDeadline(time.Time{}) // an expired deadline would make TryWrite fail
}

// kill kills the guard process. The kernel then kills its commands.
func (p *link) kill() { _ = p.cmd.Process.Kill() }

// close closes the request pipe, so that the guard kills any remaining commands and exits. It waits
// for the exit.
func (p *link) close() {
	_ = p.in.Close()
	select {
	case <-p.dead:
	case <-time.After(responseTimeout):
		p.kill()
		<-p.dead
	}
}
