package submit

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/zkretry"
)

// ResumeRestored ends the pause that a restore has put on all queues and schedules, if there is one. Queues and
// schedules that a user has paused stay paused.
func (c *Client) ResumeRestored(ctx context.Context) error {
	err := c.Update(ctx, zkretry.WriteConflicts, func(s *coordinator.Session) error {
		return lookup.UnlessMissing(s.Delete(ctx, restorepause.Path, coordinator.AnyVersion))
	})
	if err != nil {
		return fmt.Errorf("submit: resume the restored cluster: %w", err)
	}
	return nil
}

// ResumeRestoredQueue is like [Client.ResumeRestored] for one queue and its schedules.
func (c *Client) ResumeRestoredQueue(ctx context.Context, name string) error {
	err := c.Update(ctx, zkretry.WriteConflicts, func(s *coordinator.Session) error {
		data, stat, err := s.Get(ctx, restorepause.Path)
		if pause := restorepause.Parse(data); err == nil && pause.Pauses(name) {
			pause.Resumed = append(pause.Resumed, name)
			_, err = s.Set(ctx, restorepause.Path, pause.Encode(), stat.Version)
		}
		return lookup.UnlessMissing(err)
	})
	if err != nil {
		return fmt.Errorf("submit: resume queue %s: %w", name, err)
	}
	return nil
}
