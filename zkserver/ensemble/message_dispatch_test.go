package ensemble

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// The leader empties the data of a command that it cannot decode, but does not drop or reorder any
// command.
func TestCommandsThatDoNotDecodeAreEmptied(t *testing.T) {
	leader, _, _ := pair()
	leader.maxCommand = 100
	leader.check = func(data []byte) error {
		if string(data) == "bad" {
			return errors.New("of a later version")
		}
		return nil
	}
	list := []Command{{Origin: 5, Seq: 1, Data: []byte("a")}, {Origin: 5, Seq: 2, Data: []byte("bad")}, {Origin: 5, Seq: 3, Data: []byte("c")}}
	leader.receiveForward(2, commands.Frame{Term: 7, Origin: 5, Commands: slices.Clone(list)})
	list[1].Data = nil
	if diff := cmp.Diff(list, taken(leader)); diff != "" {
		t.Error(diff)
	}
}

// taken returns the forwarded commands that the leader has accepted but not proposed.
func taken(l *loop) []Command {
	return l.intake.Merge(func(int) []Command { return nil }, 1<<30).Commands
}

// While operators change the command size limit in a rolling restart, a follower's limit may exceed
// the leader's. An oversized command must not block later commands.
func TestACommandTooLargeForTheLeaderIsEmptied(t *testing.T) {
	leader, _, _ := pair()
	leader.maxCommand = 100
	list := []Command{{Origin: 5, Seq: 1, Data: make([]byte, 101)}, {Origin: 5, Seq: 2, Data: make([]byte, 100)}}
	leader.receiveForward(2, commands.Frame{Term: 7, Origin: 5, Commands: list})
	got := taken(leader)
	if len(got) != 2 || len(got[0].Data) != 0 || len(got[1].Data) != 100 {
		t.Errorf("taken: %d commands, want one of 0 bytes and one of 100", len(got))
	}
}

// A removed member must release a snapshot that it ignores. Otherwise it could not receive a
// snapshot after it is added again.
func TestRemovedMemberReleasesSnapshot(t *testing.T) {
	unused := uint64(0)
	l := &loop{removed: true, term: 9, lastContact: map[uint64]uint64{}, releaseSnapshot: func(index uint64) { unused = index }}
	l.receiveRaft(&pb.Message{Type: pb.MsgSnap.Enum(), Term: new(uint64(3)), Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(uint64(50))}}})
	if unused != 50 {
		t.Errorf("released snapshot %d, want 50", unused)
	}
}

// HandOver returns immediately on a leader that was removed.
func TestARemovedLeaderHasNothingToHandOver(t *testing.T) {
	l := &loop{removed: true, leading: true, leader: 7, leaderTransfer: newLeaderTransfer()}
	done := make(chan error, 1)
	l.leaderTransfer.arrived = append(l.leaderTransfer.arrived, done)
	l.advanceTransfer()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	default:
		t.Error("no answer")
	}
}

// A frame of an unknown kind comes from a later release and must be dropped.
func TestFrameOfALaterVersionIsDropped(t *testing.T) {
	later := []byte{membership.FrameHasData + 1, 2, 3}
	if (&Node{}).acceptsFrame(Credentials{}, later) {
		t.Error("the frame was accepted")
	}
	l := &loop{leading: true}
	l.receiveFrame(2, later) // a test transport may bypass acceptsFrame
	if len(l.versions) != 0 {
		t.Errorf("the frame was parsed as a version report: %v", l.versions)
	}
}

// A slowLink carries frames in order, at a limited rate.
type slowLink struct {
	frameWire
	rate    int
	queue   [][]byte
	credit  int
	carried int // bytes put on the link
}

func (w *slowLink) SendFrame(_ int, frame []byte) {
	w.queue = append(w.queue, slices.Clone(frame))
	w.carried += len(frame)
}

func (w *slowLink) tick() {
	for w.credit += w.rate; len(w.queue) > 0 && w.credit >= len(w.queue[0]); w.queue = w.queue[1:] {
		w.credit -= len(w.queue[0])
		w.to().receiveFrame(w.from, w.queue[0])
	}
	if len(w.queue) == 0 {
		w.credit = 0
	}
}

// Regression test: on an overloaded link, frames that were still in the transport's queue were
// retransmitted every 100 ms, until the link carried only duplicates.
func TestSlowLinkIsNotFloodedWithRetransmissions(t *testing.T) {
	leader, follower, wires := pair()
	link := &slowLink{frameWire: *wires[1], rate: 200 << 10 / 100} // 200 KiB/s
	follower.peers.transport = link
	follower.backlog, follower.batchLimit = newBacklog(64<<20), commands.MaxBatchBytes
	leader.maxCommand = commands.MaxBatchBytes
	accepted := 0
	for tick := range 6000 { // a minute
		for seq := range 5 { // about 0.5 MiB/s
			follower.backlog.commands = append(follower.backlog.commands, Command{Origin: follower.backlog.origin, Seq: uint64(5*tick + seq), Data: make([]byte, 1000)})
		}
		follower.forward()
		follower.resend()
		link.tick()
		leader.acknowledgeForwards()
		arrived := taken(leader)
		for _, c := range arrived {
			accepted += c.Size()
		}
		follower.backlog.markApplied(arrived)
		leader.intake.Drop(len(arrived))
	}
	t.Logf("%d bytes sent, %d accepted", link.carried, accepted)
	if want := 50 * 200 << 10; accepted < want {
		t.Errorf("%d bytes accepted in a minute, want %d", accepted, want)
	}
	if link.carried > accepted*11/10+4*commands.MaxBatchBytes {
		t.Errorf("%d bytes sent for %d accepted", link.carried, accepted)
	}
}
