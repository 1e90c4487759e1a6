package attempts

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

// IsTemporary reports whether a request that failed with err may succeed on retry. A bad version is
// temporary: it only means that another client wrote after our read.
func IsTemporary(err error) bool {
	return errors.Is(err, coordinator.ErrUnknownOutcome) || errors.Is(err, coordinator.ErrNoServer) ||
		errors.Is(err, coordinator.ErrTryLater) || errors.Is(err, coordinator.ErrBadVersion)
}

// RetryTemporary calls the read function until it succeeds, its error is not temporary, or ctx is done.
func RetryTemporary(ctx context.Context, read func() error) error {
	pause := coordinator.Backoff{First: 250 * time.Millisecond, Most: 30 * time.Second}
	for {
		err := read()
		if err == nil || !IsTemporary(err) {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}
