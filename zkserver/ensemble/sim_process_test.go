package ensemble

import (
	"errors"
	"runtime/debug"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A simMember is one simulated member. It persists across process restarts.
type simMember struct {
	sim    *sim
	number int
	disk   *waltest.Disk

	incarnation int // incremented at each process start
	up          bool
	staysDown   bool          // the member does not restart automatically
	paused      time.Duration // the process is paused until this time
	stalled     time.Duration // the disk is stalled until this time
	node        *Node
	machine     *simMachine
	bootstrap   *membership.Bootstrap
	planned     [simThreads]bool // threads with a scheduled turn in this process
	turns       [simThreads]func()
	unconfirmed [16]func() // for each unconfirmed connection, the leave function that Node.Admit returned, by member number
	reach       *uint64    // bitmap of reachable member numbers; nil until SetMembers is called
	clients     []*simClient

	loopStarted time.Duration // when the Raft loop started
	timerAt     time.Duration // when the loop's timer fires, relative to loopStarted
	timerFired  int
	loopTurns   int
	maintained  int // calls of maintain

	directory  uint64 // ID of the directory that the member last lost
	solo       bool   // the server is standalone
	maxVersion uint8  // latest format version that the program supports; 0 means the first
	mayEnd     bool   // the process may exit because its directory is unusable
	refused    error  // the error with which the process exited permanently
	file       simFile
	started    []simFile // the configuration file that each process start has read
}

// boot starts the process.
func (m *simMember) boot() {
	s := m.sim
	m.incarnation++
	m.up, m.planned, m.clients, m.bootstrap, m.reach = true, [simThreads]bool{}, nil, nil, nil
	m.unconfirmed = [16]func(){}
	m.started = append(m.started, m.file)
	m.machine = &simMachine{member: m, maxVersion: max(m.maxVersion, membership.FirstVersion)}
	m.inject(-1)
	cfg := Config{
		Dir: "/data", FS: m.disk, Machine: m.machine, SegmentBytes: 16 << 10, SnapshotEntries: s.profile.snapshot,
		Number: m.number, Version: m.maxVersion, ListVersion: m.machine.listVersion, Transport: simTransport{m}, Log: s.log.With().Int("at", m.number).Logger(),
	}
	cfg.Members, cfg.Join = s.configuredAt(m)
	if m.solo {
		cfg.Members, cfg.Join, cfg.Transport = nil, false, nil
	}
	n, err := Open(cfg)
	if err != nil {
		m.openFailed(err)
		return
	}
	m.node = n
	if n.inEnsemble() {
		m.begin()
	} else {
		m.bootstrap = membership.NewBootstrap(m.bootstrapIdentity(n), cfg.Members, cfg.Join, cfg.Log)
		m.hello()
	}
	m.poll()
}

func (m *simMember) hello() {
	if m.bootstrap == nil {
		return
	}
	m.bootstrap.Tick()
	m.node.sendHello(m.bootstrap)
	m.joined()
	if m.bootstrap != nil {
		m.in(helloInterval, m.hello)
	}
}

func (m *simMember) joined() {
	if err := m.bootstrap.Err; err != nil {
		m.bootstrap = nil
		m.died(err)
		return
	}
	if !m.bootstrap.Joined {
		return
	}
	id := m.bootstrap.ID
	m.bootstrap = nil
	if err := m.node.join(id); err != nil {
		m.openFailed(err)
		return
	}
	m.begin()
}

// begin starts the member's timers, clients and reads. It is called once the member runs Raft or is
// standalone.
func (m *simMember) begin() {
	if m.node.hasRaft() {
		m.loopStarted, m.timerAt = m.sim.now(), 0
		signal(m.node.loop.in.wake)
		m.in(250*time.Millisecond, m.maintain)
	}
	for range 2 {
		m.in(m.sim.upTo(50*time.Millisecond), func() { m.sim.check.newClient(m) })
	}
	m.in(m.sim.upTo(100*time.Millisecond), m.read)
}

// maintain does the periodic work of the goroutines other than the Raft loop.
func (m *simMember) maintain() {
	select {
	case <-m.node.ready:
		if err := m.node.compareList(); err != nil {
			m.died(err)
			return
		}
	default:
	}
	if m.maintained++; m.maintained%2 == 0 {
		m.node.snaps.Tick()
		for to := range len(m.sim.members) { // redial every peer, because connections from non-members are closed
			m.send(to+1, simPacket{})
		}
	}
	m.in(compareEvery, m.maintain)
}

// openFailed stops a process that could not open its directory. Unlike for a running process, a
// full disk is an acceptable cause.
func (m *simMember) openFailed(err error) {
	if errors.Is(err, wal.ErrDiskFull) {
		m.crash(true)
		return
	}
	m.died(err)
}

// died stops the process after an error. The simulation fails unless the cause is a power cut, an
// outdated program or a stale directory.
func (m *simMember) died(err error) {
	if errors.Is(err, ErrOutdated) || m.mayEnd {
		m.refused, m.staysDown = err, true
		m.crash(false)
		return
	}
	if !errors.Is(err, waltest.ErrPowerCut) {
		m.sim.fail("member %d: %v", m.number, err)
		return
	}
	m.crash(true)
}

// crash kills the process and schedules a restart, unless staysDown is set.
func (m *simMember) crash(power bool) {
	s := m.sim
	s.stats.crashes++
	m.up = false
	if power {
		m.disk = m.disk.PowerCut()
	} else {
		m.disk = m.disk.Kill()
	}
	for _, other := range s.members {
		if leave := other.unconfirmed[m.number]; leave != nil {
			leave()
			other.unconfirmed[m.number] = nil
		}
		if other != m {
			m.send(other.number, simPacket{gone: true})
		}
	}
	if m.staysDown {
		return
	}
	down := s.upTo(2 * time.Second)
	if s.noMoreFaults {
		down = 0
	}
	s.after(down, m.boot)
}

// read calls ReadIndex at random intervals and checks that each read is linearizable.
func (m *simMember) read() {
	if left := m.sim.idleUntil - m.sim.now(); left > 0 {
		m.in(left, m.read)
		return
	}
	done, seen := make(chan struct{}), m.sim.check.committed()
	if m.sim.profile.bug == staleRead {
		close(done)
	} else {
		m.node.reads.add(done)
	}
	var look func()
	look = func() {
		select {
		case <-done:
			if m.machine.count < seen {
				m.sim.fail("member %d answered a read after %d commands, %d were acknowledged before", m.number, m.machine.count, seen)
			}
			m.in(m.sim.upTo(200*time.Millisecond), m.read)
		default:
			m.in(5*time.Millisecond, look)
		}
	}
	look()
}

// A simThread stands for one of a node's goroutines. It takes a turn at a random delay after work
// arrives.
type simThread int

const (
	bootstrapThread simThread = iota // the only thread until Raft starts
	loopThread
	appendThread
	applyThread
	snapshotThread
	prepareThread
	snapshotRetryThread
	transferThread
	freeSpaceThread // the apply thread, taking a snapshot to free disk space
	simThreads
)

// poll schedules a turn for every thread that has work.
func (m *simMember) poll() {
	if m.bootstrap != nil {
		m.planTurn(bootstrapThread)
		return
	}
	for t := loopThread; t < simThreads; t++ {
		m.planTurn(t)
	}
}

// planTurn schedules a turn for a thread that has work and no scheduled turn.
func (m *simMember) planTurn(t simThread) {
	if m.planned[t] || !m.hasWork(t) {
		return
	}
	m.planned[t] = true
	m.in(m.sim.upTo(m.maxTurnDelay(t)), m.turns[t])
}

// hasWork reports whether a thread has work.
func (m *simMember) hasWork(t simThread) bool {
	n := m.node
	if s := n.standalone; s != nil {
		switch t {
		case loopThread, transferThread:
			return false
		case appendThread:
			return (s.term == 0 || s.waitsForSpace() || len(s.backlog.wake) > 0) && m.stalled <= m.sim.now()
		case applyThread:
			return len(s.wake)+len(s.reads.wake) > 0
		}
	}
	switch t {
	case bootstrapThread:
		return len(n.net.wake) > 0
	case loopThread:
		l := n.loop
		return len(l.in.wake)+len(l.net.wake)+len(l.backlog.wake)+len(l.reads.wake)+len(l.leaderTransfer.wake) > 0
	case appendThread:
		return (n.append.current != nil || len(n.append.in.wake) > 0) && m.stalled <= m.sim.now()
	case applyThread:
		return len(n.apply.in.wake) > 0
	case snapshotThread:
		return len(n.snaps.Work) > 0
	case prepareThread:
		return n.segments.full || len(n.wal.Wanted()) > 0
	case snapshotRetryThread:
		return len(n.snaps.Idle) > 0
	case transferThread:
		return len(n.transfers.Wake) > 0
	case freeSpaceThread:
		return len(n.snaps.NeedSpace) > 0
	}
	return false
}

// maxTurnDelay returns the maximum delay before a thread takes its turn.
func (m *simMember) maxTurnDelay(t simThread) time.Duration {
	switch t {
	case appendThread:
		if m.sim.chance(m.sim.profile.slowDisk) {
			return 500 * time.Millisecond
		}
		if m.node.append.current != nil {
			return fullRetry
		}
		return time.Millisecond
	case applyThread:
		return 200 * time.Microsecond
	case snapshotThread:
		return 30 * time.Millisecond
	case prepareThread:
		if m.node.segments.full {
			return segmentRetry
		}
		return 5 * time.Millisecond
	case snapshotRetryThread, transferThread, freeSpaceThread:
		return time.Millisecond
	}
	return 50 * time.Microsecond
}

// thread returns the event function that runs one turn of a thread.
func (m *simMember) thread(t simThread) func() {
	return func() {
		m.planned[t] = false
		if t == appendThread && m.stalled > m.sim.now() {
			return // the disk has stalled since the turn was planned
		}
		defer func() {
			if r := recover(); r != nil {
				m.sim.fail("member %d: %v\n%s", m.number, r, debug.Stack())
			}
		}()
		if err := m.runTurn(t); err != nil {
			m.died(err)
		}
	}
}

// runTurn runs one turn of a thread.
func (m *simMember) runTurn(t simThread) error {
	n, ctx := m.node, m.sim.t.Context()
	switch t {
	case bootstrapThread:
		m.bootstrapTurn()
	case loopThread:
		m.loop()
		m.sim.check.leads(m)
		m.applyInjectedBug()
		return n.loop.failed
	case appendThread:
		if n.standalone != nil {
			drain(n.backlog.wake)
			return n.standalone.turn(ctx)
		}
		if n.append.current == nil {
			<-n.append.in.wake
		}
		return n.append.turn(ctx)
	case applyThread:
		if n.standalone != nil {
			drain(n.standalone.wake)
			drain(n.reads.wake)
			arrived := n.reads.take()
			return n.standalone.catchUp(ctx, func() { release(arrived) })
		}
		<-n.apply.in.wake
		return n.apply.turn(ctx)
	case snapshotThread:
		return n.snaps.Turn(ctx, <-n.snaps.Work)
	case prepareThread:
		drain(n.wal.Wanted()) // does not block, because no signal is pending for a retry on a full disk
		n.snaps.Tick()
		return n.prepareSegment()
	case snapshotRetryThread:
		<-n.snaps.Idle
		n.snaps.Retry(n.apply.Position, n.apply.machine)
	case transferThread:
		<-n.transfers.Wake
		for _, message := range n.transfers.Take() {
			m.transfer(message)
		}
	case freeSpaceThread:
		<-n.snaps.NeedSpace
		n.snaps.CaptureForSpace(n.apply.Position, n.apply.machine)
	}
	return nil
}

// loop runs one turn of the Raft loop, and sets the loop's timer.
func (m *simMember) loop() {
	l := m.node.loop
	for _, wake := range [...]chan struct{}{l.in.wake, l.net.wake, l.backlog.wake, l.reads.wake, l.leaderTransfer.wake} {
		drain(wake)
	}
	m.loopTurns++
	now := m.sim.now() - m.loopStarted
	next := l.handleEvents(now)
	if next == m.timerAt {
		return
	}
	m.timerAt = next
	m.in(next-now, func() {
		if m.timerAt == next {
			m.timerFired++
			signal(l.in.wake)
		}
	})
}

// drain consumes a pending signal, if there is one.
func drain(wake <-chan struct{}) {
	select {
	case <-wake:
	default:
	}
}

// bootstrapTurn runs one turn of the bootstrap.
func (m *simMember) bootstrapTurn() {
	if m.bootstrap == nil {
		return // a tick has completed the bootstrap in the meantime
	}
	n := m.node
	<-n.net.wake
	for _, r := range n.net.take(nil) {
		n.receiveGreeting(m.bootstrap, r)
	}
	m.joined()
}
