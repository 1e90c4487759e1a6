package ensemble

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A frameWire delivers one loop's frames synchronously to another loop.
type frameWire struct {
	from int
	to   func() *loop
	lost bool
}

func (w *frameWire) Run(context.Context, Receiver) error { return nil }
func (w *frameWire) SetMembers([]Member)                 {}
func (w *frameWire) SendRaft(int, *pb.Message)           {}
func (w *frameWire) SendSnapshot(context.Context, int, func(Part) (io.ReadCloser, error)) error {
	return nil
}
func (w *frameWire) SendFrame(_ int, frame []byte) {
	if !w.lost {
		w.to().receiveFrame(w.from, slices.Clone(frame))
	}
}

// pair returns the loops of a leader (member 1) and a follower (member 2), and their outgoing
// wires.
func pair() (leader, follower *loop, wires [2]*frameWire) {
	members := []peer{{101, 1}, {102, 2}}
	wires = [2]*frameWire{
		{from: 1, to: func() *loop { return follower }},
		{from: 2, to: func() *loop { return leader }},
	}
	leader = &loop{peers: &peers{self: 101, number: 1, members: members, transport: wires[0]}, unlogged: newUnlogged(), term: 7, leader: 101, leading: true}
	follower = &loop{peers: &peers{self: 102, number: 2, members: members, transport: wires[1]}, unlogged: newUnlogged(), term: 7, leader: 101}
	return leader, follower, wires
}

func TestLeaderReceivesUnloggedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, follower, wires := pair()
		n := &Node{unlogged: follower.unlogged}
		var heard []string
		leader.onUnlogged = func(from int, term uint64, b []byte) bool {
			if from != 2 || term != 7 {
				t.Errorf("heard member %d in term %d", from, term)
			}
			heard = append(heard, string(b))
			return true
		}
		told := func(s string) time.Time {
			time.Sleep(time.Second)
			n.Tell([]byte(s))
			at := time.Now()
			time.Sleep(time.Second)
			follower.sendUnlogged()
			return at
		}

		if at := n.Heard(); !at.IsZero() {
			t.Errorf("Heard() = %v before any Tell", at)
		}
		first := told("first")
		if at := n.Heard(); !at.Equal(first) {
			t.Errorf("Heard() = %v, want the time of the Tell, %v", at, first)
		}
		wires[0].lost = true // drops the leader's acknowledgments
		told("second")
		wires[0].lost = false
		if at := n.Heard(); !at.Equal(first) {
			t.Errorf("Heard() = %v without an acknowledgment", at)
		}
		leader.term = 8
		told("of another term")
		leader.term = 7
		leader.leading = false
		told("to no leader")
		leader.leading = true
		if at := n.Heard(); !at.Equal(first) {
			t.Errorf("Heard() = %v without a leader in the follower's term", at)
		}
		if want := []string{"first", "second"}; !slices.Equal(heard, want) {
			t.Errorf("heard %q, want %q", heard, want)
		}
	})
}

func TestUnloggedQueueIsBounded(t *testing.T) {
	_, follower, wires := pair()
	wires[1].lost = true
	n := &Node{unlogged: follower.unlogged}
	n.Tell(make([]byte, MaxUnlogged+1))
	if follower.unlogged.bytes > 0 {
		t.Error("a message larger than MaxUnlogged was queued")
	}
	for range 100 {
		n.Tell(make([]byte, MaxUnlogged))
	}
	if got := follower.unlogged.bytes; got == 0 || got > maxUnlogged {
		t.Errorf("%d bytes wait, want at most %d", got, maxUnlogged)
	}
	follower.sendUnlogged()
	if got := follower.unlogged.bytes; got != 0 {
		t.Errorf("%d bytes wait after they were sent", got)
	}
}

func TestTruncatedUnloggedFramesAreIgnored(t *testing.T) {
	leader, follower, _ := pair()
	whole := make([]byte, unloggedHeader)
	for _, kind := range []byte{frameUnlogged, frameUnloggedAnswer} {
		for n := range unloggedHeader {
			whole[0] = kind
			leader.receiveFrame(2, whole[:n])
			follower.receiveFrame(1, whole[:n])
		}
	}
}

func TestEachChangeOfRoleIsAnnounced(t *testing.T) {
	n := &Node{roles: newRoles()}
	before := n.RoleChanged()
	n.roles.set(Role{})
	select {
	case <-before:
		t.Error("an unchanged role was announced as a change")
	default:
	}
	want := Role{Term: 3, Leader: 2, HasLeader: true}
	n.roles.set(want)
	<-before
	if got := n.Role(); got != want {
		t.Errorf("role %+v, want %+v", got, want)
	}
}
