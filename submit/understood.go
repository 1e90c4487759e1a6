package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// ErrNotUnderstood: the active master, or the last one if there is none, does not know
// something that a task requires, and would run it wrongly. Nothing was submitted.
var ErrNotUnderstood = errors.New("submit: not understood by the master")

// understood makes sure that the master knows what the batch's tasks require. The
// batch's transaction then checks that this master's term is not over.
func (cr *creation) understood(ctx context.Context, s *coordinator.Session) error {
	if len(cr.b.requires) == 0 {
		return nil
	}
	version, err := cr.c.masterKnows(ctx, s, cr.b.requires)
	cr.b.term = version
	return err
}

// masterKnows returns the version of /assign in the active master's term, or else the last one's;
// AnyVersion if there is no /assign. The error wraps [ErrNotUnderstood] if that master does not
// know one of the words.
func (c *Client) masterKnows(ctx context.Context, s *coordinator.Session, words []string) (version int32, err error) {
	now, err := c.terms.Do(ctx, s, struct{}{})
	if err != nil {
		return 0, fmt.Errorf("submit: read the master's term: %w", err)
	}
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
	term := task.ParseTerm(now.assign.Bytes)
	if leads && now.assign.Stat.Mzxid < now.master.Stat.Czxid { // a person leads, or a program that writes no term
		term = task.Term{Master: task.ParseRegistration(now.master.Bytes).Addr}
	}
	unknown := task.Spec{Requires: words}.Unknown(term.Knows)
	if len(unknown) > 0 && (leads || term.Master != "") { // else nobody was ever master here
		return 0, fmt.Errorf("%w: %s", ErrNotUnderstood, task.UnknownText(nameMaster(term), unknown))
	}
	return version, nil
}

// A reign is what the tree says about who is master.
type reign struct{ master, assign coordinator.Got }

// readReigns reads that once for all who ask at the same time.
func readReigns(ctx context.Context, s *coordinator.Session, all []struct{}) []reign {
	got := s.ReadEach(ctx, []coordinator.Read{
		coordinator.ReadData(task.MasterPath),
		coordinator.ReadData(task.AssignPath), // after /master, or it may be that of a term before
	})
	return slices.Repeat([]reign{{got[0], got[1]}}, len(all))
}

// nameMaster names a master and its version for people.
func nameMaster(term task.Term) string {
	name := fmt.Sprintf("the master at %.100q", term.Master)
	switch {
	case term.Version != "":
		return name + fmt.Sprintf(" (mw %.40s)", term.Version)
	case len(term.Knows) == 0:
		return name + " (an earlier version of mw)"
	}
	return name
}
