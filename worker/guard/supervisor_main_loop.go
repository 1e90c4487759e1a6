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

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
)

// drainGrace is how long the guard waits for EOF on a command's output after killing the command's
// processes. After the kill, a pipe stays open only if a process has left the process group and
// cleared its environment.
const drainGrace = 500 * time.Millisecond

// Run runs the guard process or the sentinel process, depending on the first frame that it reads. A
// guard reads requests from the in stream and writes events to the out stream. Run returns the exit
// code after the input has reached EOF and all commands and their descendants are dead.
//
// Run takes over the signal handling and the children of the process, so the process must not do
// any other work.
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

// guard is the state of the guard process, which has these goroutines:
//
//	readLoop     handles the owner's frames: extend, start, signal, revoke
//	spawnLoop    starts commands; there are several, each on a dedicated thread
//	monitorLoop  monitors commands that run longer than monitorDelay
//	reapLoop     reaps exited processes and kills their orphans
//	alarmLoop    revokes the lease when its deadline passes
//	writeLoop    flushes frames that did not fit in the owner's pipe
//
// A short command costs little more than its fork. It needs no hand-off between goroutines, and its
// output is not read until it has exited.
type guard struct {
	null   *os.File // /dev/null, the default stdin; referenced so that its finalizer does not close it
	alarm  *boottime.Alarm
	events outbox
	quota  quota
	score  *oomScore

	reportsUsage bool // see usageEnv
	shutdown     shutdownState
	tolerance    Tolerance // for the next command; owned by readLoop

	// The forked channel wakes an idle reapLoop, and the begun channel wakes an idle monitorLoop.
	forked, begun chan struct{}

	// toStart counts the commands in the starts queue. The spawnLoop threads block on this
	// semaphore in the kernel. A channel would be slower, because waking a thread-locked goroutine
	// through the Go scheduler involves three threads.
	toStart semaphore

	mu          sync.Mutex        // guards the fields below; never block while holding it
	starts      []*child          // commands waiting to be started, oldest first
	unmonitored []*child          // commands that monitorLoop has not seen yet, oldest first
	children    map[uint64]*child // by command number, until the exit is reported
	pids        map[int]*child    // unreaped commands, by PID
	forks       uint64            // number of forks begun so far
	forking     []uint64          // numbers of the forks in progress, oldest first; the pids map does not have them yet
	forkDone    sync.Cond         // broadcast when an entry is removed from the forking list
	lease       uint64            // the newest lease
	deadline    int64             // the lease's deadline, on the boot-time clock
	revoked     uint64            // all leases up to this number have ended
	killing     uint64            // a revoked lease whose processes may still be alive, or 0
	orphanCount int               // number of orphans that sweepLocked last killed
	lingering   int               // number of commands that linger; see stopState
	closing     bool

	// reaping is held while children are reaped and while orphans are listed and killed. Lock it
	// before mu.
	reaping    sync.Mutex // protects the fields below
	orphanList *orphanList
	orphans    map[int]orphan // by PID
	resweep    bool           // another sweep is scheduled
}

// child is a command that this guard runs.
type child struct {
	Request
	streams [2]*stream

	// parts counts the unfinished parts of the command: its process, its stdout and its stderr. The
	// part that finishes last reports the command's exit.
	parts atomic.Int32

	admitted, began time.Time // before and after the fork

	// These fields are guarded by guard.mu until the child is reaped, and are constant afterwards.
	pid       int
	monitored bool           // output copying has started, or the command was reaped
	reaped    bool           // the first process was reaped, and the command does not linger
	revoked   bool           // the command's lease has ended
	signal    syscall.Signal // a signal that arrived before the start
	end       End

	stopState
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
		null: null, alarm: alarm, score: newOOMScore(), toStart: toStart, forked: make(chan struct{}, 1), begun: make(chan struct{}, 1),
		children: make(map[uint64]*child), pids: make(map[int]*child), orphanList: newOrphanList(), orphans: make(map[int]orphan),
	}
	g.reportsUsage = os.Getenv(usageEnv) != ""
	g.forkDone.L = &g.mu
	return g, g.events.init(out)
}

// ignoreSignals discards termination signals, because a guard must exit only when its request pipe
// closes. It catches the signals instead of setting them to "ignored", because commands would
// inherit that setting.
func ignoreSignals() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGUSR1, syscall.SIGUSR2)
}

// run serves the owner until the request pipe closes and all commands are dead. Its other
// goroutines run until the process exits.
func (g *guard) run(requests *frameReader) error {
	g.events.send(appendReady(nil)) // Until the owner receives the "ready" frame, it can assume that no command has started.
	if os.Getenv(shutdownEnv) != "" {
		g.watchShutdown()
	}
	dead := make(chan struct{})
	go g.events.writeLoop()
	go g.alarmLoop()
	go g.monitorLoop()
	go func() {
		defer close(dead)
		g.reapLoop()
	}()
	// A fork blocks until its exec completes, and meanwhile occupies one of the GOMAXPROCS
	// processors. Raise GOMAXPROCS so that a slow disk cannot starve the other goroutines. Also
	// make garbage collection pauses rare.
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
	reportCleanExit()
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
		c.Tolerance, g.tolerance = g.tolerance, Tolerance{}
		g.start(c)
	case frameTolerate:
		var err error
		g.tolerance, err = decodeTolerance(payload)
		return err
	case framePause:
		number, err := decodeNumber(payload)
		if err != nil {
			return err
		}
		g.events.pause(number)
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

// signal sends a signal to a command. If the command has not started yet, it is never started.
func (g *guard) signal(id uint64, sig syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.children[id]
	switch {
	case id == ownerNumber:
		g.shutdown.confirmed = true
		g.checkShutdownLocked()
	case c == nil || c.reaped: // already exited
	case c.overdue && sig == syscall.SIGTERM: // already in its grace period
	default:
		g.deliverLocked(c, sig)
	}
}

// deliverLocked signals an unfinished command, or keeps the signal until the command starts.
func (g *guard) deliverLocked(c *child, sig syscall.Signal) {
	if c.pid == 0 {
		c.signal = sig
	} else {
		g.signalLocked(c, sig)
	}
}

// signalLocked signals a command that has started. SIGTERM starts its grace period, and SIGKILL ends it.
func (g *guard) signalLocked(c *child, sig syscall.Signal) {
	if sig == syscall.SIGTERM {
		g.stopLocked(c)
		return
	}
	c.killed = c.killed || sig == syscall.SIGKILL
	c.signalGroupLocked(sig)
}

// close kills all commands. It is called when the owner has died or closed the guard.
func (g *guard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closing = true
	g.revokeLocked(^uint64(0))
	async.Wake(g.forked)
}
