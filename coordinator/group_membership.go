package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// memberInfix precedes the sequence number in a member's name.
const memberInfix = "-member-"

// Membership is the session's membership in a group.
type Membership struct{ p *participant }

// Join adds the session to the group at path until it leaves or the session ends. Join creates the
// group if necessary. data describes the member to others, for example with its address. It is
// limited to [MaxDataBytes] and cannot be changed.
//
// Join fails when ctx or the session ends, or when the service definitely rejects a request.
func (s *Session) Join(ctx context.Context, path string, data []byte) (*Membership, error) {
	p, err := newParticipant(ctx, s, path, memberInfix, data, s.writer.ensure)
	if err != nil {
		return nil, fmt.Errorf("join %s: %w", path, err)
	}
	if err := p.watch(ctx, ErrEvicted); err != nil {
		p.withdraw()
		return nil, fmt.Errorf("join %s: %w", path, err)
	}
	return &Membership{p}, nil
}

// Name returns the name of the member's znode.
func (m *Membership) Name() string { return m.p.name }

// Context returns a context that is cancelled when the membership ends. The cause is [ErrClosed]
// after Leave, [ErrEvicted] if the member's znode was deleted, and [ErrSessionLost] if the session
// is lost or suspected lost. To stay in the group, join again, with a new session if necessary.
func (m *Membership) Context() context.Context { return m.p.ctx }

// Leave ends the membership, and the other members are notified immediately. It returns nil if the
// membership has already ended.
func (m *Membership) Leave(ctx context.Context) error {
	if err := m.p.leave(ctx); err != nil {
		return fmt.Errorf("leave %s: %w", m.p.parent, err)
	}
	return nil
}

// Member describes one member of a group.
type Member struct {
	Name string // name of the member's znode
	Data []byte // the data passed to Join; shared with other receivers, so do not modify it
	Zxid int64  // zxid of the join; later members have greater values
}

// FollowMembers watches a group. It sends the members in the order in which they joined,
// immediately and after every change. Every child of the znode counts as a member, regardless of
// how it was created. A missing group is reported as empty and is followed until it is created.
//
// As with [Session.FollowChildren], a slow receiver skips intermediate states, and the channel is
// closed when ctx or the session ends. A member's data is read only once, so later manual changes
// are not reported.
func (s *Session) FollowMembers(ctx context.Context, path string) <-chan []Member {
	out := make(chan []Member)
	f := memberFeed{s: s, path: path, known: make(map[string]Member)}
	if !s.life.spawn(func() { defer close(out); f.run(ctx, out) }) {
		close(out)
	}
	return out
}

// A memberFeed turns the children of a znode into the members of a group.
type memberFeed struct {
	s     *Session
	path  string
	group int64             // Czxid of the group's znode
	known map[string]Member // by name
}

// run sends member lists to out until ctx or the session ends.
func (f *memberFeed) run(ctx context.Context, out chan<- []Member) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	states := f.s.FollowChildren(ctx, f.path)
	var latest, sent []Member
	first := true
	// The "to" channel equals out while the latest list is unsent. Otherwise it is nil, which
	// disables the send below.
	var to chan<- []Member
	for {
		select {
		case state, ok := <-states:
			if !ok || f.read(ctx, state) != nil {
				return
			}
			latest, to = slices.SortedFunc(maps.Values(f.known), byJoining), out
			if !first && slices.EqualFunc(latest, sent, sameMember) {
				to = nil
			}
		case to <- latest:
			sent, first, to = latest, false, nil
		}
	}
}

func byJoining(a, b Member) int { return cmp.Compare(a.Zxid, b.Zxid) }

func sameMember(a, b Member) bool { return a.Zxid == b.Zxid && a.Name == b.Name }

// read updates f.known from a child list, and fetches the data of new members.
func (f *memberFeed) read(ctx context.Context, state Children) error {
	if state.Stat.Czxid != f.group { // a recreated group can reuse names
		clear(f.known)
		f.group = state.Stat.Czxid
	}
	known := make(map[string]Member, len(state.Names))
	var added, paths []string
	for _, name := range state.Names {
		if m, ok := f.known[name]; ok {
			known[name] = m
		} else {
			added, paths = append(added, name), append(paths, f.path+"/"+name)
		}
	}
	for i, got := range f.s.GetEach(ctx, paths) {
		if got.Err == nil {
			known[added[i]] = Member{Name: added[i], Data: got.Bytes, Zxid: got.Stat.Czxid}
		} else if !errors.Is(got.Err, ErrNoNode) { // a member may have left already
			return got.Err
		}
	}
	f.known = known
	return nil
}
