package doctor

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// counterFacts describes the task counter on a server that cannot wrap it. It is zero for other
// servers.
type counterFacts struct {
	next    task.Seq
	created time.Time // when /tasks was created
}

func (q *Queue) collectCounter(ctx context.Context, s *coordinator.Session, _ *submit.Client) error {
	if wraps, err := s.WrapsSequence(ctx); wraps || err != nil {
		return err
	}
	data, stat, err := s.Get(ctx, task.TasksPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	q.counter = counterFacts{task.NextTaskSeq(data, stat.Cversion, stat.NumChildren), stat.Ctime}
	return err
}

func findExhaustedCounter(f *Facts) (found []Finding, known bool) {
	c := f.Queue.counter
	if text := records.CounterWarning(uint32(c.next), f.Now.Sub(c.created)); text != "" {
		found = append(found, Finding{Text: text, Do: records.CounterRemedy})
	}
	return found, true
}
