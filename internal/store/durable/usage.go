package durable

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Shortage describes an unfinished task that has used 80% of a limit.
type Shortage struct {
	Task  task.ID
	Usage string
}

const maxSampled = 2000

// FindShortages examines the oldest and the newest journals and mailboxes.
func FindShortages(ctx context.Context, s *coordinator.Session) (found []Shortage, _ error) {
	for _, dir := range []struct {
		path, unit string
		limit      int
	}{
		{journal.JournalsPath, "journal entries", journal.MaxEntries},
		{journal.MailboxesPath, "unread messages", journal.MaxUnread},
		{journal.SentPath, "messages", journal.MaxMessages},
	} {
		names, _, err := s.Children(ctx, dir.path)
		if err := readError(coordinator.Got{Err: err}); err != nil {
			return nil, err
		}
		if slices.Sort(names); len(names) > maxSampled {
			names = slices.Delete(names, maxSampled/2, len(names)-maxSampled/2)
		}
		for i, got := range s.GetEach(ctx, childPaths(dir.path, names)) {
			var h head
			_ = json.Unmarshal(got.Bytes, &h) // An unreadable head counts as empty.
			if n := got.Stat.NumChildren; n >= dir.limit/5*4 {
				found = append(found, Shortage{task.ID(names[i]), fmt.Sprintf("%d of at most %d %s", n, dir.limit, dir.unit)})
			} else if h.Bytes >= journal.MaxBytes/5*4 {
				found = append(found, Shortage{task.ID(names[i]), fmt.Sprintf("%d of at most %d bytes in its journal", h.Bytes, journal.MaxBytes)})
			}
		}
	}
	return slices.DeleteFunc(found, func(f Shortage) bool {
		t, err := taskstore.Load(ctx, s, f.Task, taskstore.Parts{})
		return err != nil || t.IsFinished()
	}), nil
}
