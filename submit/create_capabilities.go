package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// ErrNotUnderstood reports that the master lacks a capability that a task requires. Nothing was
// submitted, because that master would run the task incorrectly. If no master is active, the check
// applies to the most recent master, unless its release is too old to return.
var ErrNotUnderstood = errors.New("submit: not supported by the master")

// checkCapabilities verifies that the master supports the batch's requirements. It records the
// master's term, so that the transaction fails if another master takes over.
func (sub *submission) checkCapabilities(ctx context.Context, s *coordinator.Session) error {
	if len(sub.b.requires) == 0 {
		return nil
	}
	// A chain of steps needs one transaction per step. The first try of each relies on the previous read of the term.
	if last := sub.c.lastLeader.Load(); last != nil && sub.b.reusesTerm && sub.leader == nil {
		sub.b.reusesTerm = false
		if term, err := last.supports(sub.b.requires); err == nil && term != coordinator.AnyVersion {
			sub.b.term = term
			return nil
		}
	}
	var err error
	if leader := sub.leader; leader != nil {
		sub.leader = nil
		sub.b.term, err = leader.supports(sub.b.requires)
	} else {
		sub.b.term, err = sub.c.client.checkMasterSupports(ctx, s, sub.b.requires)
	}
	return err
}

// checkMasterSupports returns an error that wraps [ErrNotUnderstood] if the active or most recent
// master lacks one of the capabilities. Otherwise it returns the version of /assign, which
// identifies that master's term, or AnyVersion if /assign does not exist.
func (c *Client) checkMasterSupports(ctx context.Context, s *coordinator.Session, capabilities []string) (version int32, err error) {
	now, err := c.creator.leader.Do(ctx, s, struct{}{})
	if err != nil {
		return 0, fmt.Errorf("submit: read the master's term: %w", err)
	}
	c.creator.lastLeader.Store(&now)
	return now.supports(capabilities)
}

// supports implements [Client.checkMasterSupports].
func (now *leaderInfo) supports(capabilities []string) (version int32, err error) {
	leads := now.master.Err == nil
	if !leads && !errors.Is(now.master.Err, coordinator.ErrNoNode) {
		return 0, fmt.Errorf("submit: read the master's address: %w", now.master.Err)
	}
	version = now.assign.Stat.Version
	if errors.Is(now.assign.Err, coordinator.ErrNoNode) {
		version = coordinator.AnyVersion
	} else if now.assign.Err != nil {
		return 0, fmt.Errorf("submit: read the master's term: %w", now.assign.Err)
	}
	term := now.term
	// The active master did not write a term record to /assign, so it is a person using zkCli or a
	// third-party program.
	if leads && now.assign.Stat.Mzxid < now.master.Stat.Czxid {
		term = task.Term{Master: task.ParseRegistration(now.master.Bytes).Addr}
	}
	// A stopped master predicts its successor only if its release is still supported. Otherwise, as in a new
	// cluster, any task is accepted.
	isBinding := leads || slices.Contains(term.Knows, records.CancelTree)
	unknown := task.Spec{Requires: capabilities}.Unknown(term.Knows)
	if len(unknown) > 0 && isBinding {
		return 0, fmt.Errorf("%w: %s", ErrNotUnderstood, task.UnknownText(describeMaster(term), unknown))
	}
	return version, nil
}

// A leaderInfo holds the reads of /master and /assign, which identify the master and its term.
type leaderInfo struct {
	master, assign coordinator.Got
	term           task.Term // parsed from assign
}

// readLeaderInfo reads /master and /assign once, and returns a copy of the result for each caller
// in the batch.
func readLeaderInfo(ctx context.Context, s *coordinator.Session, all []struct{}) []leaderInfo {
	return slices.Repeat([]leaderInfo{newLeaderInfo(s.ReadEach(ctx, leaderReads()))}, len(all))
}

func leaderReads() []coordinator.Read {
	return []coordinator.Read{
		coordinator.ReadData(task.MasterPath),
		coordinator.ReadData(task.AssignPath), // read after /master, so that the term is at least as recent as that master
	}
}

// newLeaderInfo converts the results of leaderReads.
func newLeaderInfo(got []coordinator.Got) leaderInfo {
	return leaderInfo{got[0], got[1], task.ParseTerm(got[1].Bytes)}
}

// describeMaster formats a master's address and version for an error message.
func describeMaster(term task.Term) string {
	name := fmt.Sprintf("the master at %.100q", term.Master)
	if term.Version != "" {
		name += fmt.Sprintf(" (mw %.40s)", term.Version)
	}
	return name
}
