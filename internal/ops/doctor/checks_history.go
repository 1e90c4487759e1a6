package doctor

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (q *Queue) collectHistory(ctx context.Context, s *coordinator.Session, _ *submit.Client) error {
	data, _, err := s.Get(ctx, task.HistoryPath)
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		return nil
	}
	q.droppedFailures = records.ParseDroppedFailures(data)
	return err
}

func findEarlyDeletions(f *Facts) (found []Finding, known bool) {
	if text := f.Queue.droppedFailures.Problem(f.Now); text != "" {
		found = append(found, Finding{Text: text, Do: records.DroppedFailuresRemedy})
	}
	return found, true
}
