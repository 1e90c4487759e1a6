package submit_test

import (
	"errors"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Schedules can be created, updated and deleted before any master has run.
func TestScheduleCreateUpdateDelete(t *testing.T) {
	t.Parallel()
	c := open(t, server(t))
	ctx := t.Context()
	last := time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
	for _, exists := range []bool{false, true} {
		_, was, err := c.SetSchedule(ctx, "s", func(s *task.Schedule, _ bool) error {
			s.Cron, s.Spec, s.Last = "0 3 * * *", "true", last
			return nil
		})
		if err != nil || was != exists {
			t.Fatalf("existed: %v (%v), want %v", was, err, exists)
		}
	}
	for _, invalid := range []task.Schedule{{Cron: "soon", Spec: "true"}, {Cron: "@daily", Spec: "true", Overlap: "never"}} {
		_, _, err := c.SetSchedule(ctx, "s", func(s *task.Schedule, _ bool) error {
			*s = invalid
			return nil
		})
		if err == nil {
			t.Errorf("invalid schedule %+v was accepted", invalid)
		}
	}
	s, err := c.Schedule(ctx, "s")
	if err != nil || s.Err != nil || len(s.Next) != 5 || !s.Next[0].Equal(last.AddDate(0, 0, 1)) {
		t.Errorf("schedule = %+v (%v), want five times from %v on", s, err, last.AddDate(0, 0, 1))
	}
	if err := c.DeleteSchedule(ctx, "s"); err != nil {
		t.Error(err)
	}
	for _, err := range []error{c.DeleteSchedule(ctx, "s"), second(c.Schedule(ctx, "s")), second(c.RunSchedule(ctx, "s"))} {
		if !errors.Is(err, submit.ErrNoSchedule) {
			t.Errorf("after its deletion: %v, want %v", err, submit.ErrNoSchedule)
		}
	}
}

func second[T any](_ T, err error) error { return err }
