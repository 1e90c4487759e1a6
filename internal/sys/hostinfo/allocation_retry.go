package hostinfo

import (
	"context"
	"errors"
	"os/exec"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// maxRetryPause limits the exponential backoff of [RetryAllocation].
const maxRetryPause = 2 * time.Minute

// RetryAllocation calls detect until it succeeds, its program is missing, or the next call would start after the given patience.
// It returns the last result.
func RetryAllocation(ctx context.Context, patience time.Duration, detect func(context.Context) (Allocation, error)) (Allocation, error) {
	began := time.Now()
	for pause := time.Second; ; pause = min(2*pause, maxRetryPause) {
		l, err := detect(ctx)
		if err == nil || errors.Is(err, exec.ErrNotFound) || time.Since(began)+pause > patience || async.Sleep(ctx, pause) != nil {
			return l, err
		}
	}
}
