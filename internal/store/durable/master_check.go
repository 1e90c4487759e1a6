package durable

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// A MasterCheck verifies that the active master supports declared functions, with one read per term.
// The zero value is ready to use, and it is safe for concurrent use.
type MasterCheck struct {
	verified atomic.Int32 // the number of the last term that has passed
}

// check returns [journal.ErrOldMaster] unless the master has the capability. The term is that of the attempt's
// assignment, or 0 if the assignment was created by hand.
func (c *MasterCheck) check(ctx context.Context, s *coordinator.Session, term int32) error {
	if term != 0 && term == c.verified.Load() {
		return nil
	}
	got := s.GetEach(ctx, []string{task.AssignPath})[0]
	if len(got.Bytes) == 0 {
		return readError(got)
	}
	if !slices.Contains(task.ParseTerm(got.Bytes).Knows, journal.DeclaredCapability) {
		return journal.ErrOldMaster
	}
	c.verified.Store(got.Stat.Version)
	return nil
}
