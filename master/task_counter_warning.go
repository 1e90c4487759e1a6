package master

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	counterPollInterval = time.Minute
	counterWarnInterval = time.Hour
)

// watchCounter polls the task counter for the metric mw_task_ids_left, and logs a warning while the
// counter needs maintenance. It returns when ctx is done.
func watchCounter(ctx context.Context, s *coordinator.Session, metrics *counters, log zerolog.Logger) {
	defer metrics.idsLeft.Store(nil)
	var warned time.Time
	for {
		if next, created, limited := limitedCounter(ctx, s); limited {
			metrics.idsLeft.Store(new(records.CounterLeft(next)))
			if text := records.CounterWarning(next, time.Since(created)); text != "" && time.Since(warned) >= counterWarnInterval {
				log.Warn().Str("remedy", records.CounterRemedy).Msg(text)
				warned = time.Now()
			}
		}
		if async.Sleep(ctx, counterPollInterval) != nil {
			return
		}
	}
}

// checkCounter returns [records.ErrCounterExhausted] if the server has no number left for a new task.
func checkCounter(ctx context.Context, s *coordinator.Session) error {
	if next, _, limited := limitedCounter(ctx, s); limited {
		return records.CheckCounter(next, false)
	}
	return nil
}

// limitedCounter returns the number of the next task and the creation time of /tasks. The "limited"
// result is false if the server's counter wraps by itself, or cannot be read.
func limitedCounter(ctx context.Context, s *coordinator.Session) (next uint32, created time.Time, limited bool) {
	if wraps, err := s.WrapsSequence(ctx); wraps || err != nil {
		return 0, time.Time{}, false
	}
	data, stat, err := s.Get(ctx, task.TasksPath)
	return uint32(task.NextTaskSeq(data, stat.Cversion, stat.NumChildren)), stat.Ctime, err == nil
}
