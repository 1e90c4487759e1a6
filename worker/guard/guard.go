package guard

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/boottime"
)

// drainGrace is how long the guard waits for the end of a command's output after
// it has killed the command's processes. Only a process that left the group and
// dropped its environment can still hold a pipe then.
const drainGrace = 500 * time.Millisecond

// Run is the guard process, and the sentinel process: the first frame from in says
// which. A guard runs the commands that its owner sends over in, reports on out, and
// returns the exit status of the process when in has ended and every process that
// the commands started is dead.
//
// Run takes over the signals and the children of the process. Nothing else may run
// in it.
func Run(in io.Reader, out io.Writer) int {
	requests := newFrameReader(in)
	if requests.nextIs(frameSentinel) {
		return runSentinel(requests)
	}
	g, err := newGuard(out)
	if err == nil {
		err = g.run(requests)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mw: guard:", err)
		return 1
	}
	return 0
}

// guard is the state of the guard process.
//
//	readLoop    frames from the owner: extend, start, signal, revoke
//	spawnLoop   starts commands; several, on threads of their own
//	attendLoop  looks after the commands that run longer than most
//	reapLoop    reaps what has ended, and kills what it left behind
//	alarmLoop   revokes the lease when its deadline passes
//	writeLoop   frames to the owner that its pipe has no room for
//
// A short command costs little more than its fork: no goroutine wakes another for it, and
// nobody reads its outputs before it has ended.
type guard struct {
	null   *os.File // /dev/null, the stdin of commands; held, or its descriptor would be closed
	alarm  *boottime.Alarm
	events outbox
	room   room // for outputs

	// forked wakes the reaper when it has no children to wait for, and attendLoop when
	// it has none to look after.
	forked, begun chan struct{}

	// toStart has a byte for each of starts. The threads of spawnLoop wait for it in the
	// kernel: to wake a goroutine that has its thread takes Go's scheduler three of them.
	toStart semaphore

	mu       sync.Mutex        // protects the fields below; nothing that can block under it
	starts   []*child          // to be started, oldest first
	young    []*child          // that attendLoop has not looked at, oldest first
	children map[uint64]*child // by their number, until their end is reported
	pids     map[int]*child    // those that are not reaped
	forks    uint64            // how many have begun
	forking  []uint64          // the numbers of those that have begun and whose pid is not in pids, the oldest first
	noted    sync.Cond         // broadcast when one leaves forking
	lease    uint64            // the newest one
	deadline int64             // of lease; a boottime
	revoked  uint64            // leases up to this one have ended
	killing  uint64            // revoked lease whose processes may be alive; 0: none
	orphans  int               // how many the last sweep found
	closing  bool

	// reaping is held while children are reaped, and while orphans are listed and
	// killed. It is taken before mu.
	reaping    sync.Mutex // protects the fields below
	orphanList *orphanList
	strays     map[int]stray // by pid
	resweep    bool          // another sweep is scheduled
}

// child is a command that this guard runs.
type child struct {
	Request
	streams [2]*stream

	// parts counts what has yet to end: the process and its two outputs. The last
	// one to end reports the end of the command.
	parts atomic.Int32

	began time.Time

	// Protected by guard.mu until the child is reaped, then constant.
	pid      int
	attended bool // attendLoop has looked after it
	reaped   bool
	revoked  bool           // its lease has ended
	signal   syscall.Signal // came before the start
	end      End
}

func newGuard(out io.Writer) (*guard, error) {
	ignoreSignals()
	dropHandlers()
	hideInherited()
	if err := adoptOrphans(); err != nil {
		return nil, fmt.Errorf("become subreaper: %w", err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	alarm, err := boottime.NewAlarm()
	if err != nil {
		return nil, err
	}
	toStart, err := newSemaphore()
	if err != nil {
		return nil, err
	}
	g := &guard{
		null: null, alarm: alarm, toStart: toStart, forked: make(chan struct{}, 1), begun: make(chan struct{}, 1),
		children: make(map[uint64]*child), pids: make(map[int]*child), orphanList: newOrphanList(), strays: make(map[int]stray),
	}
	g.noted.L = &g.mu
	return g, g.events.init(out)
}

// ignoreSignals makes signals harmless: a guard ends when its pipe does. It
// handles them, because commands would inherit that they are ignored.
func ignoreSignals() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGUSR1, syscall.SIGUSR2)
}

// run serves the owner until requests end and all commands are dead. The other
// goroutines end with the process.
func (g *guard) run(requests *frameReader) error {
	g.events.send(appendReady(nil)) // a guard whose owner has not heard this has started nothing
	dead := make(chan struct{})
	go g.events.writeLoop()
	go g.alarmLoop()
	go g.attendLoop()
	go func() {
		defer close(dead)
		g.reapLoop()
	}()
	// A fork blocks until its exec, and holds one of GOMAXPROCS meanwhile. The other
	// goroutines need some for themselves, however slow the disk is, and few stops
	// for garbage collection.
	procs := runtime.GOMAXPROCS(0)
	spawners := min(2*procs, 8)
	runtime.GOMAXPROCS(spawners + procs)
	debug.SetGCPercent(400)
	for range spawners {
		onOwnThread(g.spawnLoop)
	}

	err := g.readLoop(requests)
	g.close()
	<-dead
	tellNothing()
	return err
}

func (g *guard) readLoop(requests *frameReader) error {
	for {
		kind, payload, err := requests.next()
		if err == nil {
			err = g.serve(kind, payload)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (g *guard) serve(kind byte, payload []byte) error {
	switch kind {
	case frameExtend:
		lease, deadline, err := decodeLease(payload)
		if err != nil {
			return err
		}
		return g.extend(lease, deadline)
	case frameStart:
		c := new(child)
		if err := c.decode(payload); err != nil {
			return err
		}
		g.start(c)
	case frameSignal:
		id, sig, err := decodeCommand(payload)
		if err != nil {
			return err
		}
		g.signal(id, syscall.Signal(sig))
	case frameRevoke:
		lease, err := decodeNumber(payload)
		if err != nil {
			return err
		}
		g.revoke(lease)
	default:
		return fmt.Errorf("%w: kind %q", errFrame, kind)
	}
	return nil
}

// signal signals the process group of a command. A command that is not started yet
// will not be.
func (g *guard) signal(id uint64, sig syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.children[id]
	switch {
	case c == nil || c.reaped: // it has ended meanwhile
	case c.pid == 0:
		c.signal = sig
	default:
		_ = syscall.Kill(-c.pid, sig) // a zombie at least: the group exists
	}
}

// close kills everything: the owner is dead, or needs the guard no more.
func (g *guard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closing = true
	g.revokeLocked(^uint64(0))
	wake(g.forked)
}

// wake wakes the goroutine that waits for the channel, or will.
func wake(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
