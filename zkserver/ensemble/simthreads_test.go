package ensemble

import (
	"runtime/debug"
	"time"
)

// A simThread is one of the threads of a member's process. It takes a turn some time after
// there is something to do.
type simThread int

const (
	formThread simThread = iota // before there is raft; then the others
	loopThread
	appendThread
	applyThread
	snapshotThread
	prepareThread
	againThread
	transferThread
	relieveThread // the apply thread, for who needs room
	simThreads
)

// poll plans a turn for every thread that has something to do.
func (m *simMember) poll() {
	if m.bootstrap != nil {
		m.planTurn(formThread)
		return
	}
	for t := loopThread; t < simThreads; t++ {
		m.planTurn(t)
	}
}

// planTurn plans a turn of a thread, if it has something to do and no turn is planned.
func (m *simMember) planTurn(t simThread) {
	if m.planned[t] || !m.wants(t) {
		return
	}
	m.planned[t] = true
	m.in(m.sim.upTo(m.within(t)), m.turns[t])
}

// wants reports whether a thread has something to do.
func (m *simMember) wants(t simThread) bool {
	n := m.node
	if s := n.alone; s != nil {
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
	case formThread:
		return len(n.net.wake) > 0
	case loopThread:
		l := n.loop
		return len(l.in.wake)+len(l.net.wake)+len(l.backlog.wake)+len(l.reads.wake)+len(l.handOver.wake) > 0
	case appendThread:
		return (n.append.current != nil || len(n.append.in.wake) > 0) && m.stalled <= m.sim.now()
	case applyThread:
		return len(n.apply.in.wake) > 0
	case snapshotThread:
		return len(n.snaps.Work) > 0
	case prepareThread:
		return n.segments.full || len(n.wal.Wanted()) > 0
	case againThread:
		return len(n.snaps.Idle) > 0
	case transferThread:
		return len(n.transfers.Wake) > 0
	case relieveThread:
		return len(n.snaps.NeedSpace) > 0
	}
	return false
}

// within gives the longest time until a thread takes its turn.
func (m *simMember) within(t simThread) time.Duration {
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
	case againThread, transferThread, relieveThread:
		return time.Millisecond
	}
	return 50 * time.Microsecond
}

// thread gives the turn of a thread as an event.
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
		if err := m.take(t); err != nil {
			m.died(err)
		}
	}
}

// take takes a turn of a thread.
func (m *simMember) take(t simThread) error {
	n, ctx := m.node, m.sim.t.Context()
	switch t {
	case formThread:
		m.form()
	case loopThread:
		m.loop()
		n.loop.turn()
		m.sim.check.leads(m)
		m.runPlant()
		return n.loop.failed
	case appendThread:
		if n.alone != nil {
			drain(n.backlog.wake)
			return n.alone.turn(ctx)
		}
		if n.append.current == nil {
			<-n.append.in.wake
		}
		return n.append.turn(ctx)
	case applyThread:
		if n.alone != nil {
			drain(n.alone.wake)
			drain(n.reads.wake)
			arrived := n.reads.take()
			return n.alone.catchUp(ctx, func() { release(arrived) })
		}
		<-n.apply.in.wake
		return n.apply.turn(ctx)
	case snapshotThread:
		return n.snaps.Turn(ctx, <-n.snaps.Work)
	case prepareThread:
		drain(n.wal.Wanted()) // there is no token if it was full
		n.snaps.Tick()
		return n.prepareSegment()
	case againThread:
		<-n.snaps.Idle
		n.snaps.Retry(n.apply.Position, n.apply.machine)
	case transferThread:
		<-n.transfers.Wake
		for _, message := range n.transfers.Take() {
			m.transfer(message)
		}
	case relieveThread:
		<-n.snaps.NeedSpace
		n.snaps.CaptureForSpace(n.apply.Position, n.apply.machine)
	}
	return nil
}

// loop is one turn of the raft loop. Like its select, it takes any one of the channels
// that have something.
func (m *simMember) loop() {
	l := m.node.loop
	wakes := [...]chan struct{}{l.in.wake, l.net.wake, l.backlog.wake, l.reads.wake, l.handOver.wake}
	there := [len(wakes)]int{}
	n := 0
	for i, wake := range wakes {
		if len(wake) > 0 {
			there[n] = i
			n++
		}
	}
	if n > 0 {
		i := there[m.sim.rng.IntN(n)]
		<-wakes[i]
		switch i {
		case 0:
			l.step()
		case 1:
			l.receive()
		}
	}
}

// drain takes the token from a channel, if it has one.
func drain(wake <-chan struct{}) {
	select {
	case <-wake:
	default:
	}
}

// form is one turn of the bootstrap.
func (m *simMember) form() {
	if m.bootstrap == nil {
		return // it was formed by a tick meanwhile
	}
	n := m.node
	<-n.net.wake
	for _, r := range n.net.take(nil) {
		n.receiveGreeting(m.bootstrap, r)
	}
	m.joined()
}
