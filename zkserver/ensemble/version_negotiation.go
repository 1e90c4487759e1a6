package ensemble

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// A peerVersion is the latest format version that another member supports. A member reports its
// version to the leader if it is higher than the ensemble's version:
//
//	u8 frameVersion | u8 version | u8 requested
//
// The last byte is the version that a caller of [Node.RaiseVersion] waits for, or 0. Releases before
// 1.3.0 omit and ignore it.
//
// Once all members support a higher version, the leader upgrades the ensemble, up to
// Config.RaiseTo: see membership.State.Version. Until then, an operator can roll back to the
// earlier release.
type peerVersion struct {
	version   uint8
	requested uint8
	at        uint64 // tick of the report
}

const (
	versionTicks     = 40  // interval between reports
	versionReportTTL = 100 // how long a report stays valid
)

// checkVersion returns an error if this program does not support the ensemble's format version.
func (c Config) checkVersion(m *membership.State) error {
	if m.Version() <= c.Version {
		return nil
	}
	return fmt.Errorf("data directory %s: %w: the ensemble uses format version %d, but this program supports at most version %d: upgrade it", c.Dir, ErrOutdated, m.Version(), c.Version)
}

// Version returns the ensemble's format version. Commands that need a later version are rejected.
func (n *Node) Version() uint8 { return n.roster.get().Version() }

// RaiseVersion asks the leader to upgrade the ensemble to the given format version, and waits until
// this member has applied the upgrade or ctx ends. The leader upgrades only if all members support
// the version. Earlier releases cannot open the data directories afterwards.
func (n *Node) RaiseVersion(ctx context.Context, version uint8) error {
	if version > n.cfg.Version {
		return fmt.Errorf("%w: this member does not support version %d", ErrVersion, version)
	}
	defer n.roster.requested.add(version)()
	for n.Version() < version {
		signal(n.backlog.wake)
		if err := async.Sleep(ctx, versionPoll); err != nil {
			return err
		}
	}
	return nil
}

// versionPoll is the interval at which RaiseVersion checks for the upgrade.
const versionPoll = 10 * time.Millisecond

// A versionRequest holds the highest format version that the callers of [Node.RaiseVersion] wait
// for.
type versionRequest struct {
	mu      sync.Mutex // protects the fields below
	version uint8      // 0 without callers
	callers int
}

func (r *versionRequest) add(version uint8) (withdraw func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version = max(r.version, version)
	r.callers++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.callers--
		if r.callers == 0 {
			r.version = 0
		}
	}
}

func (r *versionRequest) get() uint8 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.version
}

// sendVersion reports this member's version to the leader every versionTicks. It is called every
// tick.
func (l *loop) sendVersion() {
	if l.clock%versionTicks != 0 || l.leading || l.version <= l.roster.get().Version() {
		return
	}
	if to, ok := l.peers.numberOf(l.leader); ok {
		l.peers.sendFrame(to, []byte{frameVersion, l.version, l.roster.requested.get()})
	}
}

func (l *loop) receiveVersion(from int, b []byte) {
	if len(b) < 2 || !l.leading {
		return
	}
	if l.versions == nil {
		l.versions = make(map[int]peerVersion)
	}
	report := peerVersion{version: b[1], at: l.clock}
	if len(b) > 2 {
		report.requested = b[2]
	}
	l.versions[from] = report
}

// raiseVersion runs on the leader and proposes the highest format version that all members support.
// A member without a recent report is assumed to support only the first version.
//
// A founding member that has never started does not delay the upgrade to Config.RaiseTo, because
// clients may depend on that version. Like an absent server, it has no data, and checks the version
// when it joins. If it claims its number first, the claim voids the proposal's base.
func (l *loop) raiseVersion() {
	m := l.roster.get()
	if !l.leading || l.version <= m.Version() {
		return
	}
	requested := l.requestedVersion()
	goal := min(max(l.raiseTo, requested, l.roster.clock.neededVersion()), l.version)
	if goal <= m.Version() || l.raisedFor == m || !l.established() || m.Pending != nil || m.Joint() || l.inFlight >= maxInFlight {
		return
	}
	version := m.SpokenByAll(l.peers.self, goal, func(number int) uint8 {
		if t, ok := l.versions[number]; ok && l.clock-t.at <= versionReportTTL {
			return t.version
		}
		if s, ok := m.Member(number); ok && s.Directory == 0 {
			return l.raiseTo
		}
		return membership.FirstVersion
	})
	if version < goal {
		version = min(version, max(l.raiseTo, requested)) // a version in between would serve nobody
	}
	if version < requested {
		version = min(version, l.raiseTo) // a lower version would not serve the request
	}
	if version > m.Version() && l.proposeEntry(membership.Entry{Kind: membership.EntryVersion, Base: m.Index, Version: version}) {
		l.raisedFor = m
		l.roster.clock.warnIfCause(version)
		l.log.Info().Uint64("term", l.term).Uint8("version", version).Msg("all members support a later format version, upgrading")
	}
}

// requestedVersion returns the highest format version that any member waits for, or 0.
func (l *loop) requestedVersion() uint8 {
	requested := l.roster.requested.get()
	for _, report := range l.versions {
		if l.clock-report.at <= versionReportTTL {
			requested = max(requested, report.requested)
		}
	}
	return requested
}

// raiseVersion creates the entry that upgrades a standalone server's format version, if an upgrade
// is due. It reports whether it has created an entry.
func (s *standalone) raiseVersion() bool {
	m, goal := s.roster.get(), max(s.raiseTo, s.roster.requested.get(), s.roster.clock.neededVersion())
	if goal <= m.Version() || s.raisedFor == m {
		return false
	}
	s.raisedFor = m
	s.roster.clock.warnIfCause(goal)
	s.add(membership.Entry{Kind: membership.EntryVersion, Term: s.term, Base: m.Index, Version: goal}.Encode())
	return true
}
