package ensemble

import (
	"math"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

func TestLocalMessageTypesAreRejectedFromPeers(t *testing.T) {
	for name, v := range pb.MessageType_value {
		got := fromPeer(pb.MessageType(v))
		want := true
		switch pb.MessageType(v) {
		case pb.MsgHup, pb.MsgBeat, pb.MsgProp, pb.MsgSnap, pb.MsgUnreachable, pb.MsgSnapStatus, pb.MsgCheckQuorum,
			pb.MsgStorageAppend, pb.MsgStorageAppendResp, pb.MsgStorageApply, pb.MsgStorageApplyResp, pb.MsgForgetLeader:
			want = false
		}
		if got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestRaftIDsAreUnique(t *testing.T) {
	seen := map[uint64]bool{0: true}
	for _, id := range []uint64{membership.RaftID(1, 1, 0), membership.RaftID(2, 1, 0), membership.RaftID(1, 2, 0), membership.RaftID(1, 1, 1), membership.RaftID(1, 0, 1)} {
		if seen[id] || id > math.MaxInt64 {
			t.Errorf("Raft ID %x is a duplicate or reserved", id)
		}
		seen[id] = true
	}
}

// Regression test from the simulation: a follower in term 5 answered a late heartbeat from term 4.
// The leader of both terms then never sent it another entry.
func TestEmptyAppRespIsDropped(t *testing.T) {
	stale := &pb.Message{Type: pb.MsgAppResp.Enum(), Term: new(uint64(5))}
	if !isEmptyAppResp(stale, 5) {
		t.Error("a response without an index was accepted")
	}
	if isEmptyAppResp(stale, 4) {
		t.Error("the response to a leader of an earlier term was dropped")
	}
	for _, m := range []*pb.Message{
		{Type: pb.MsgAppResp.Enum(), Term: new(uint64(5)), Index: new(uint64(1))},
		{Type: pb.MsgAppResp.Enum(), Term: new(uint64(5)), Reject: new(true)},
		{Type: pb.MsgHeartbeatResp.Enum(), Term: new(uint64(5))},
	} {
		if isEmptyAppResp(m, 5) {
			t.Errorf("%v was dropped", m)
		}
	}
}
