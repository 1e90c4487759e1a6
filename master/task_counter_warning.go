package master

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/internal/taskcounter"
	"github.com/mwqueue/mw/task"
)

// warnOfCounter logs a warning every hour while the task counter needs maintenance. It returns when
// ctx is done.
func warnOfCounter(ctx context.Context, s *coordinator.Session, log zerolog.Logger) {
	for {
		if next, created, limited := limitedCounter(ctx, s); limited {
			if text := taskcounter.Warning(next, time.Since(created)); text != "" {
				log.Warn().Str("remedy", taskcounter.Remedy).Msg(text)
			}
		}
		if ctxtime.Sleep(ctx, time.Hour) != nil {
			return
		}
	}
}

// checkCounter returns [taskcounter.ErrExhausted] if the server has no number left for a new task.
func checkCounter(ctx context.Context, s *coordinator.Session) error {
	if next, _, limited := limitedCounter(ctx, s); limited {
		return taskcounter.Check(next, false)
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
