package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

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

// An Unread describes a task that has ended with unread messages.
type Unread struct {
	Task     task.ID
	Status   task.Status
	Messages int
}

// unreadReportTime is how long after its end [FindUnread] reports a task.
const unreadReportTime = 24 * time.Hour

// FindUnread returns the tasks that have recently ended with unread messages, and that no unfinished task resumes. It
// omits a task once the [Sweeper] has deleted its mailbox.
func FindUnread(ctx context.Context, s *coordinator.Session, now time.Time) (found []Unread, _ error) {
	names, _, err := s.Children(ctx, journal.MailboxesPath)
	if err := readError(coordinator.Got{Err: err}); err != nil {
		return nil, err
	}
	slices.Sort(names)
	for some := range slices.Chunk(names, maxSampled) {
		mailboxes := s.GetEach(ctx, childPaths(journal.MailboxesPath, some))
		var withMail []string
		for i, got := range mailboxes {
			if got.Stat.NumChildren > 0 {
				withMail = append(withMail, some[i])
			}
		}
		heads := s.GetEach(ctx, childPaths(journal.JournalsPath, withMail))
		ids := make([]task.ID, len(heads))
		for i, got := range heads {
			ids[i] = cmp.Or(parseHead(got).Holder, task.ID(withMail[i]))
		}
		tasks, err := taskstore.LoadEach(ctx, s, ids, taskstore.Parts{Mailbox: true})
		if err := cmp.Or(err, readError(mailboxes...), readError(heads...)); err != nil {
			return nil, err
		}
		for _, t := range tasks {
			if t.UnreadMessages > 0 && now.Sub(t.Ended) < unreadReportTime {
				found = append(found, Unread{t.ID, t.Status, t.UnreadMessages})
			}
		}
	}
	return found, nil
}

// IsInFunction reports whether a task is a declared function, or a descendant of one with the same owner. Any client
// can name a parent.
func IsInFunction(ctx context.Context, s *coordinator.Session, id task.ID) (bool, error) {
	var owner string
	for depth := range 2 * (task.MaxDepth + 1) { // Each generation may have a workflow and a step.
		t, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
		if errors.Is(err, taskstore.ErrNoTask) {
			break
		}
		if err != nil {
			return false, err
		}
		if depth > 0 && t.Spec.Owner != owner {
			break
		}
		owner = t.Spec.Owner
		if isDeclared, err := IsDeclared(ctx, s, id, &t.Spec); isDeclared || err != nil {
			return isDeclared, err
		}
		if id = t.Above(); id == "" {
			break
		}
	}
	return false, nil
}
