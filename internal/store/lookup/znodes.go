package lookup

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
)

// UnlessMissing returns nil if err means that a znode does not exist, and err otherwise.
func UnlessMissing(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}

// GetEach reads the znode of each item in one pipelined batch.
func GetEach[T any](ctx context.Context, s *coordinator.Session, items []T, path func(T) string) []coordinator.Got {
	reads := make([]coordinator.Read, len(items))
	for i, item := range items {
		reads[i] = coordinator.ReadData(path(item))
	}
	return s.ReadEach(ctx, reads)
}
