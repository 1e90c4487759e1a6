package membership

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// applyConfChange computes Raft's configuration after a change. Raft applies the same change later,
// on another goroutine, with the same result.
func applyConfChange(conf *pb.ConfState, index uint64, cc *pb.ConfChangeV2) (*pb.ConfState, error) {
	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: index}
	cfg, progress, err := confchange.Restore(changer, conf)
	if err != nil {
		return nil, err
	}
	changer.Tracker.Config, changer.Tracker.Progress = cfg, progress
	if cc.LeaveJoint() {
		cfg, _, err = changer.LeaveJoint()
	} else if autoLeave, ok := cc.EnterJoint(); ok {
		cfg, _, err = changer.EnterJoint(autoLeave, cc.Changes...)
	} else {
		cfg, _, err = changer.Simple(cc.Changes...)
	}
	if err != nil {
		return nil, err
	}
	changer.Tracker.Config = cfg
	return changer.Tracker.ConfState(), nil
}

// DecodeConfChange decodes an entry that changes Raft's configuration. st is nil if the entry
// leaves joint consensus.
func DecodeConfChange(e *pb.Entry) (cc *pb.ConfChangeV2, st *Step, err error) {
	cc = &pb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), cc); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errEntry, err)
	}
	if cc.LeaveJoint() {
		return cc, nil, nil
	}
	s, err := decodeStep(cc.GetContext())
	return cc, &s, err
}

// AddsVoter reports whether a log entry makes a server a voter.
func AddsVoter(e *pb.Entry) bool {
	if e.GetType() == pb.EntryNormal {
		return false
	}
	cc, _, err := DecodeConfChange(e)
	return err == nil && slices.ContainsFunc(cc.GetChanges(), func(c *pb.ConfChangeSingle) bool { return c.GetType() == pb.ConfChangeAddNode })
}

// AddsServer reports whether the second configuration has a server that the first lacks.
func AddsServer(prev, next *pb.ConfState) bool {
	for _, id := range slices.Concat(next.GetVoters(), next.GetLearners()) {
		if !InConf(prev, id) {
			return true
		}
	}
	return false
}

// InConf reports whether a server is a voter or a learner in Raft's configuration.
func InConf(conf *pb.ConfState, raftID uint64) bool {
	return slices.Contains(conf.GetVoters(), raftID) || slices.Contains(conf.GetLearners(), raftID) ||
		slices.Contains(conf.GetVotersOutgoing(), raftID)
}
