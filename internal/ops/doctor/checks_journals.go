package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectJournals(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	if q.shortages, err = durable.FindShortages(ctx, s); err != nil {
		return err
	}
	q.unread, err = durable.FindUnread(ctx, s, time.Now())
	return err
}

// maxUnreadListed limits the findings about unread messages.
const maxUnreadListed = 5

func findUnreadMessages(f *Facts) (found []Finding, known bool) {
	all := f.Queue.unread
	for _, u := range all[max(0, len(all)-maxUnreadListed):] {
		id := u.Task.Short()
		text := fmt.Sprintf("task %s ended as %s with unread messages: %d", id, u.Status, u.Messages)
		if len(found) == 0 && len(all) > maxUnreadListed {
			text += fmt.Sprintf("; it is one of %d such tasks", len(all))
		}
		found = append(found, Finding{About: id, Text: text, Do: "mw status " + id})
	}
	return found, true
}

func findJournalProblems(f *Facts) (found []Finding, known bool) {
	q := f.Queue
	for _, s := range q.shortages {
		id := s.Task.Short()
		found = append(found, Finding{About: id, Text: fmt.Sprintf("task %s has %s", id, s.Usage), Do: "mw status " + id})
	}
	return found, true
}
