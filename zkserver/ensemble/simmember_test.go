package ensemble

import (
	"errors"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A simMember is one member, through all of its processes.
type simMember struct {
	sim    *sim
	number int
	disk   *waltest.Disk

	life        int // counts processes
	up          bool
	staysDown   bool          // does not come back by itself
	paused      time.Duration // until
	stalled     time.Duration // until then the disk finishes nothing
	node        *Node
	machine     *simMachine
	bootstrap   *membership.Bootstrap
	planned     [simThreads]bool // turns of this life
	turns       [simThreads]func()
	unconfirmed [16]func() // ends what connections, by number, stand for
	reach       *uint64    // whom, one bit for each number; nil for those configured
	clients     []*simClient

	directory uint64 // that it had when its disk was lost
	solo      bool   // runs alone
	speaks    uint8  // the version of its program; 0 is the first
	mayEnd    bool   // its directory may be of no use
	refused   error  // why its program is too old, or its directory of no use
	file      simFile
	started   []simFile // with which it was started, each time
}

// boot starts the process.
func (m *simMember) boot() {
	s := m.sim
	m.life++
	m.up, m.planned, m.clients, m.bootstrap, m.reach = true, [simThreads]bool{}, nil, nil, nil
	m.unconfirmed = [16]func(){}
	m.started = append(m.started, m.file)
	m.machine = &simMachine{member: m, speaks: max(m.speaks, membership.FirstVersion)}
	m.inject(-1)
	cfg := Config{
		Dir: "/data", FS: m.disk, Machine: m.machine, SegmentBytes: 16 << 10, SnapshotEntries: s.profile.snapshot,
		Number: m.number, Version: m.speaks, ListVersion: m.machine.listVersion, Transport: simTransport{m}, Log: s.log.With().Int("at", m.number).Logger(),
	}
	cfg.Members, cfg.Join = s.configuredAt(m)
	if m.solo {
		cfg.Members, cfg.Join, cfg.Transport = nil, false, nil
	}
	n, err := Open(cfg)
	if err != nil {
		m.unopened(err)
		return
	}
	m.node = n
	if n.inEnsemble() {
		m.begin()
	} else {
		m.bootstrap = membership.NewBootstrap(m.forgetful(n), cfg.Members, cfg.Join, cfg.Log)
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
		m.in(helloEvery, m.hello)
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
		m.unopened(err)
		return
	}
	m.begin()
}

// begin is called when the member has raft, or runs alone.
func (m *simMember) begin() {
	var ticks func()
	ticks = func() {
		m.tick()
		m.in(tick, ticks)
	}
	if m.node.hasRaft() {
		ticks()
	}
	for range 2 {
		m.in(m.sim.upTo(50*time.Millisecond), func() { m.sim.check.newClient(m) })
	}
	m.in(m.sim.upTo(100*time.Millisecond), m.read)
}

func (m *simMember) tick() {
	l := m.node.loop
	l.tick()
	l.turn()
	if l.clock%100 == 0 {
		m.node.snaps.Tick()
	}
	if l.clock%50 == 25 {
		select {
		case <-m.node.ready:
			if err := m.node.compareList(); err != nil {
				m.died(err)
				return
			}
		default:
		}
	}
	if l.clock%100 == 0 { // it dials, maybe in vain: connections of those who are no members are closed
		for to := range len(m.sim.members) {
			m.send(to+1, simPacket{})
		}
	}
}

// unopened ends a process that could not open its directory. Unlike later, that may be due
// to a full disk.
func (m *simMember) unopened(err error) {
	if errors.Is(err, wal.ErrDiskFull) {
		m.crash(true)
		return
	}
	m.died(err)
}

// died ends the process after an error. Only a power cut, an outdated program and a stale
// directory may cause one.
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

// crash ends the process, and starts another one later.
func (m *simMember) crash(power bool) {
	s := m.sim
	s.figures.crashes++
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

// read calls ReadIndex now and then.
func (m *simMember) read() {
	done, seen := make(chan struct{}), m.sim.check.committed()
	if m.sim.profile.plant == staleRead {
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
