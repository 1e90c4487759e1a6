package ensemble

import (
	"context"
	"io"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// A server without an ensemble may falsely claim to have joined. The node must not dial that server
// in place of a member, because the handshake would reveal the ensemble ID.
func TestUnconfirmedPeerDoesNotOverrideMemberAddress(t *testing.T) {
	to := &addressRecorder{}
	n := &Node{cfg: Config{Number: 1}, joined: make(chan struct{}), net: newInbox(), roster: newRoster(Config{}), id: membership.Identity{Cluster: 7, Joined: 1}}
	close(n.joined)
	m := &membership.State{Index: 10, Conf: &pb.ConfState{}, Servers: []membership.Server{
		{Number: 1, Directory: 11, RaftID: 101, Address: "a:1"},
		{Number: 2, Directory: 22, RaftID: 102, Address: "b:1"},
	}}
	n.roster.set(m)
	n.peers = &peers{self: 101, number: 1, transport: to}
	n.peers.set(m)
	leave, err := n.Admit(Credentials{Number: 2, Directory: 66, Joined: 1 << 62, Address: "stranger:1"})
	if err != nil {
		t.Fatal(err)
	}
	defer leave()
	if got := to.members[0].Address; got != "b:1" {
		t.Errorf("member 2 is reached at %s from now on, want b:1", got)
	}
}

// The founder listed itself as 0.0.0.0, so the roster has that address. A member that joined later
// must use the address from which the founder connects.
func TestWildcardAddressIsReplacedByObservedAddress(t *testing.T) {
	to := &addressRecorder{}
	n := &Node{cfg: Config{Number: 4}, joined: make(chan struct{}), roster: newRoster(Config{}), id: membership.Identity{Cluster: 7, Joined: 9}}
	close(n.joined)
	m := &membership.State{Index: 10, Conf: &pb.ConfState{}, Servers: []membership.Server{
		{Number: 1, Directory: 11, RaftID: 101, Address: "0.0.0.0:2888"},
		{Number: 2, Directory: 22, RaftID: 102, Address: "zk2:2888"},
		{Number: 4, Directory: 44, RaftID: 104, Address: "zk4:2888"},
	}}
	n.roster.set(m)
	n.peers = &peers{self: 104, number: 4, transport: to}
	n.peers.set(m)
	for _, c := range []Credentials{
		{Cluster: 7, Number: 1, Directory: 11, Member: 101, Address: "10.0.0.1:2888"},
		{Cluster: 7, Number: 2, Directory: 22, Member: 102, Address: "10.0.0.2:2888"},
	} {
		if _, err := n.Admit(c); err != nil {
			t.Fatal(err)
		}
	}
	if a, b := to.members[0].Address, to.members[1].Address; a != "10.0.0.1:2888" || b != "zk2:2888" {
		t.Errorf("members 1 and 2 are reached at %s and %s", a, b)
	}
}

// The leader was removed and added again. A new member, whose roster has only the founders, must
// accept its messages.
func TestNewMemberAcceptsReaddedFounder(t *testing.T) {
	n := &Node{cfg: Config{Number: 3}, joined: make(chan struct{}), roster: newRoster(Config{}), id: membership.Identity{Cluster: 7, Joined: 420}}
	close(n.joined)
	founders := &membership.State{Index: 1, Conf: &pb.ConfState{}, Servers: []membership.Server{{Number: 2, Directory: 22, RaftID: 102}, {Number: 3, Directory: 33, RaftID: 103}}}
	n.roster.set(founders)
	back := Credentials{Cluster: 7, Number: 2, Directory: 22, Member: 202, Joined: 400}
	if !n.acceptsRaft(back) {
		t.Error("messages from the re-added founder are rejected")
	}
	founders.Index = 500
	if n.acceptsRaft(back) {
		t.Error("messages with the wrong Raft ID are accepted")
	}
}

// An addressRecorder is a transport that records its address list and sends nothing.
type addressRecorder struct{ members []Member }

func (r *addressRecorder) SetMembers(m []Member)             { r.members = m }
func (*addressRecorder) Run(context.Context, Receiver) error { return nil }
func (*addressRecorder) SendRaft(int, *pb.Message)           {}
func (*addressRecorder) SendFrame(int, []byte)               {}
func (*addressRecorder) SendSnapshot(context.Context, int, func(Part) (io.ReadCloser, error)) error {
	return nil
}
