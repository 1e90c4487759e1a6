package ensemble

import (
	"context"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
)

// A Transport connects the members, which it addresses by member number. It keeps three independent
// streams to each member: Raft messages, frames and snapshots. Only SendSnapshot may block.
// Messages are dropped if there is no connection or no buffer space; the node retransmits them if
// necessary.
type Transport interface {
	// Run runs the transport until ctx is done, and passes incoming data to r.
	Run(ctx context.Context, r Receiver) error

	// SendRaft sends a Raft message, which must not be modified afterwards. Messages may be
	// dropped, and should arrive in order.
	SendRaft(to int, m *pb.Message)

	// SendFrame sends a frame, which must not be modified afterwards. Frames may be dropped, and
	// should arrive in order.
	SendFrame(to int, frame []byte)

	// SetMembers replaces the list of peers and their addresses. Until the first call, the
	// transport uses the configured members.
	SetMembers(others []Member)

	// SendSnapshot transfers a snapshot, and returns nil once all of it is durable on the receiver.
	// It gets the stream to send from the open callback, which it calls at most once. The
	// callback's argument is the prefix of the snapshot that the receiver already has.
	SendSnapshot(ctx context.Context, to int, open func(have Part) (io.ReadCloser, error)) error
}

// A Part is the received prefix of an interrupted snapshot transfer. The zero Part is empty.
type Part = snapshot.Part

// A Receiver is the interface through which a Transport calls a Node. A "from" parameter of type
// Credentials holds the credentials from the sender's handshake. Messages that the credentials do
// not permit are dropped.
type Receiver interface {
	// ReceiveRaft and ReceiveFrame do not wait for other goroutines. They retain their arguments, and
	// may call the Transport's methods before they return.
	ReceiveRaft(from Credentials, m *pb.Message)
	ReceiveFrame(from Credentials, frame []byte)

	// ReceiveGone reports that a member's process has probably exited, because its host refuses
	// connections. It does not block.
	ReceiveGone(from int)

	// ReceiveReached reports that a new connection for frames to a member was established. Frames
	// sent on the previous connection may be lost. It does not block.
	ReceiveReached(from int)

	// ReceiveRemoved reports that another member has rejected this member with ErrRemoved. It does
	// not block.
	ReceiveRemoved(from int, reason string)

	// Credentials returns this member's credentials.
	Credentials() Credentials

	// Judge validates another member's credentials. The error is meant for the operators of both
	// members.
	Judge(Credentials) error

	// Admit validates credentials like Judge, and registers a new connection. When the connection
	// closes, the caller must call the returned leave function once.
	Admit(Credentials) (leave func(), err error)

	// Part returns the received prefix of an interrupted snapshot transfer from a member. It is not
	// called during a transfer from that member.
	Part(from Credentials) Part

	// ReceiveSnapshot reads r to io.EOF, and returns nil once the snapshot is durable.
	ReceiveSnapshot(from Credentials, r io.Reader) error
}

// Credentials identify a member in the handshake of each connection.
type Credentials struct {
	Number    int
	Cluster   uint64 // ensemble ID; 0 if the member has no ensemble yet
	Directory uint64 // ID of the data directory
	Member    uint64 // Raft ID
	Joined    uint64 // latest index that the sender has applied as a member; 0 if the sender was only a learner and was removed
	Address   string // advertised address
}
