package async

import (
	"context"
	"time"
)

// This file provides a sleep that a context can interrupt, and compares optional deadlines.

// Sleep pauses for d and returns nil. If ctx is done first, Sleep returns [context.Cause] of ctx.
// If d is zero or negative, Sleep only checks ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Earliest returns the earlier of two deadlines. The zero time means no deadline.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
