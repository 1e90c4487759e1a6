package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectJournals(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	q.shortages, err = durable.FindShortages(ctx, s)
	return err
}

func findJournalProblems(f *Facts) (found []Finding, known bool) {
	q := f.Queue
	for _, s := range q.shortages {
		id := s.Task.Short()
		found = append(found, Finding{About: id, Text: fmt.Sprintf("task %s has %s", id, s.Usage), Do: "mw status " + id})
	}
	isSuspended := func(t submit.Task) bool { return t.Ended.IsZero() && t.Last.Awaits != "" }
	if q.Leads && !slices.Contains(q.Term.Knows, journal.Capability) && slices.ContainsFunc(q.Recent, isSuspended) {
		found = append(found, Finding{Text: "tasks are suspended, but the master is too old to deliver messages", Do: "upgrade the masters"})
	}
	return found, true
}
