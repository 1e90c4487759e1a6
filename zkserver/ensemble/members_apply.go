package ensemble

import (
	"slices"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// A roster holds the membership state that this server has applied. The apply thread replaces the
// state, and any goroutine may read it.
type roster struct {
	self  uint64 // this server's Raft ID; 0 until it belongs to an ensemble
	state atomic.Pointer[membership.State]

	// wasMember is set permanently once the local log or a snapshot lists this server as a current
	// or former member.
	wasMember atomic.Bool

	// neverMember is set while this server counts as removed although it was never a member: it was
	// only a learner in a membership change that was abandoned. Such a server may ask to join like
	// a new server. The Raft loop writes this field.
	neverMember atomic.Bool

	requested versionRequest // the format version that this server waits for
	clock     batchClock
}

func newRoster(cfg Config) *roster {
	r := &roster{clock: batchClock{now: cfg.Now, stepVersion: cfg.StepVersion, log: cfg.Log}}
	r.set(&membership.State{Conf: &pb.ConfState{}})
	return r
}

func (r *roster) get() *membership.State { return r.state.Load() }

func (r *roster) set(m *membership.State) {
	r.state.Store(m)
	if r.self != 0 && m.HasBeenMember(r.self) {
		r.wasMember.Store(true)
	}
}

// setListVersion records the version that the machine has assigned to the member list. The apply
// thread calls it.
func (r *roster) setListVersion(version string) {
	if state := r.get(); state.ListVersion != version {
		m := *state
		m.ListVersion = version
		r.state.Store(&m)
	}
}

// A Change is the outcome of a membership change that the machine requested.
type Change struct {
	ID  uint64 // the ID that Reconfigure returned
	Err error  // nil on success, or ErrNoQuorum if the change was abandoned
}

// Reconfigure starts a membership change: see package membership. Only the machine may call it,
// while applying the batch, and the machine must pass the same list on every member. A later batch
// reports the outcome under the returned ID. Nothing changes if the error is ErrReconfiguring,
// ErrMembers or ErrAlone. Servers that remain members keep their data, even if their address
// changes.
func (b Batch) Reconfigure(members []Member) (id uint64, err error) {
	if b.applier == nil {
		return 0, ErrAlone
	}
	return b.applier.reconfigure(members)
}

// Membership returns the members, or nil for a standalone server. The changing result is true if
// another change is in progress, which would make Reconfigure fail. Only the machine may call
// Membership, while applying the batch.
func (b Batch) Membership() (members []Member, changing bool) {
	if b.applier == nil {
		return nil, false
	}
	m := b.applier.roster.get()
	return m.Members(), m.Busy(true)
}

func (a *applier) reconfigure(members []Member) (uint64, error) {
	next, err := a.roster.get().Reconfigure(a.Index, members, true)
	if err != nil {
		return 0, err
	}
	a.roster.set(next)
	return a.Index, nil
}

// applyMembersEntry applies a membership entry that does not change Raft's configuration. The entry
// is ignored if it was proposed in another term.
func (a *applier) applyMembersEntry(e *pb.Entry) error {
	n, err := membership.DecodeEntry(e.GetData())
	if err != nil || n.Term != e.GetTerm() {
		return err
	}
	m := a.roster.get()
	switch n.Kind {
	case membership.EntryClaim:
		a.setMembers(m.Claim(a.Index, n.Number, n.Directory), nil)
		a.log.Info().Int("member", n.Number).Msg("member joined for the first time")
	case membership.EntryAdopt:
		if next, ok := m.Adopt(a.Index, n.Servers); ok {
			a.setMembers(next, nil)
			a.applyToMachine(Batch{Members: next.Members()})
		}
	case membership.EntryBegin:
		if next, err := m.Begin(a.Index, n.Servers, false); err == nil && n.Base == m.Index {
			a.roster.set(next)
		}
	case membership.EntryVersion:
		if next, ok := m.RaiseVersion(a.Index, n.Base, n.Version); ok {
			if err := a.checkVersion(next); err != nil {
				return err
			}
			a.setMembers(next, nil)
		}
	case membership.EntryStep:
		if next, out, ok := m.Take(a.Index, n.Step, nil); ok {
			a.setMembers(next, nil)
			a.announce(m, next, out)
		}
	}
	return nil
}

// applyConfChange applies an entry that changes Raft's configuration. The entry is ignored if the
// membership has changed since it was proposed.
func (a *applier) applyConfChange(e *pb.Entry) error {
	cc, st, err := membership.DecodeConfChange(e)
	if err != nil {
		return err
	}
	m := a.roster.get()
	next, out, ok := m, (*membership.Outcome)(nil), false
	if st == nil {
		next, out, ok = m.LeaveJoint(a.Index, cc)
	} else {
		next, out, ok = m.Take(a.Index, *st, cc)
	}
	if ok {
		a.setMembers(next, e)
		a.announce(m, next, out)
	}
	return nil
}

// setMembers publishes a new membership state. cc is the entry that changes Raft's configuration,
// or nil.
func (a *applier) setMembers(next *membership.State, cc *pb.Entry) {
	m := a.roster.get()
	a.roster.set(next)
	if next.HasRemoved(a.roster.self) && !m.HasRemoved(a.roster.self) {
		a.log.Warn().Msg("removed from the ensemble: this member serves its clients until it is stopped")
	}
	if cc != nil && membership.AddsServer(m.Conf, next.Conf) {
		a.snapshots.Require(a.Index)
	}
	if a.changed != nil {
		a.changed(next, cc)
	}
}

// announce passes the new member list to the machine. If the machine requested the change, announce
// also passes it the outcome.
func (a *applier) announce(prev, state *membership.State, out *membership.Outcome) {
	if out == nil {
		return
	}
	b := Batch{Members: state.Members()}
	if out.Reconfig.Requested {
		b.Change = &Change{ID: out.Reconfig.ID, Err: out.Err}
	} else if slices.Equal(prev.Members(), b.Members) {
		return
	}
	a.applyToMachine(b)
}
