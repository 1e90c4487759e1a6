package submit

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
)

// masterComparesItems reports whether the master compares the lists of a fan-out and its retry. A master before 1.3.0
// would merge different items by their numbers, so a retry keeps its old items there. The comparison has no capability
// of its own, and arrived in the same version as [WordBehindOlder].
func (c *Repairer) masterComparesItems(ctx context.Context) (bool, error) {
	err := c.client.WithSession(ctx, func(s *coordinator.Session) error {
		_, err := c.client.CheckMasterSupports(ctx, s, []string{WordBehindOlder})
		return err
	})
	if errors.Is(err, ErrNotUnderstood) {
		return false, nil
	}
	return err == nil, err
}
