package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// journalOf returns a task's journal, or nil if it is empty or private.
func journalOf(c *cli.Context, client ops.Queue, t ops.Task) (*journal.Listing, error) {
	if t.Spec.Array != nil || t.Spec.Workflow != nil || t.Spec.Control != "" || t.State == submit.StateUnreadable {
		return nil, nil
	}
	l, err := client.Journal(c.Context, t.ID)
	switch {
	case isHidden(err):
		return nil, nil
	case err != nil || len(l.Entries)+l.Unread == 0:
		return nil, err
	}
	return &l, nil
}

// A publishedState is a durable function's state, or the reason why it is lost.
type publishedState struct {
	journal.PublishedState
	Lost string `json:"lost,omitempty"`
}

// publishedStateOf returns the state that a task has published. It is zero if there is none, or if it is private.
func publishedStateOf(ctx context.Context, client ops.Queue, t ops.Task) (publishedState, error) {
	if t.Spec.Handler == "" && !t.SpecGone || t.Spec.Array != nil {
		return publishedState{}, nil
	}
	state, err := client.PublishedState(ctx, t.ID)
	switch {
	case errors.Is(err, journal.ErrRefused):
		return publishedState{Lost: err.Error()}, nil
	case isHidden(err):
		return publishedState{}, nil
	}
	return publishedState{PublishedState: state}, err
}

func (s publishedState) text(now time.Time) string {
	if len(s.Value) == 0 {
		return s.Lost
	}
	return fmt.Sprintf("%s, %s ago", console.Abbreviate(string(s.Value), 400), console.FormatAge(s.At, now))
}

// isHidden reports whether the API does not show a journal, because of the token or a deletion.
func isHidden(err error) bool {
	return errors.Is(err, api.ErrForbidden) || errors.Is(err, submit.ErrNoTask)
}

const maxEntriesShown = 50

func printJournal(w io.Writer, l *journal.Listing) error {
	if l == nil {
		return nil
	}
	tw := console.NewTable(w)
	omitted := max(0, len(l.Entries)-maxEntriesShown)
	if len(l.Entries) > 0 {
		fmt.Fprintln(tw, "\nJOURNAL\tTIME\tTOOK\tSTATE")
	}
	for _, e := range l.Entries[omitted:] {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", console.Sanitize(e.Label()), timestampText(e.At), tookText(e), entryText(e))
	}
	if omitted > 0 {
		fmt.Fprintf(tw, "earlier entries: %d; list them with -o json\n", omitted)
	}
	if l.Unread > 0 {
		fmt.Fprintf(tw, "\nunread messages: %d\n", l.Unread)
	}
	if len(l.UnreadTopics) > 0 {
		fmt.Fprintf(tw, "unread topics: %s\n", console.Sanitize(strings.Join(l.UnreadTopics, ", ")))
	}
	return tw.Flush()
}

// tookText returns the run time of a step that has succeeded or failed, if it was recorded.
func tookText(e journal.Entry) string {
	if e.Took == 0 || e.Cancelled || !e.Done && !e.Failed {
		return "-"
	}
	return console.FormatDuration(time.Duration(e.Took))
}

func entryText(e journal.Entry) string {
	switch {
	case e.Rerun && e.Kind == journal.Result:
		return "failed; a resume runs this child again"
	case e.Rerun:
		return "failed; the next attempt or a resume runs it again"
	case e.Failed:
		return "failed; the task continued"
	case e.Cancelled:
		return "ended by the task's cancellation"
	case !e.Done && e.Attempts > 0 && e.Until.IsZero():
		return fmt.Sprintf("running try %d", e.Attempts+1)
	case !e.Done && e.Attempts > 0:
		return fmt.Sprintf("try %d failed; the next try is at %s", e.Attempts, timestampText(e.Until))
	case e.Winner != nil && *e.Winner >= 0 && *e.Winner < len(e.Cases):
		return "done: " + console.Sanitize(e.Cases[*e.Winner].Label())
	case !e.Done && e.IsAnnounced():
		return "started"
	case !e.Done && e.Until.IsZero():
		return "waiting"
	case !e.Done:
		return "waiting until " + timestampText(e.Until)
	case e.TimedOut:
		return "timed out"
	case e.Masked:
		return "done; warning: the result contained the value of a secret, which was replaced"
	case e.Blob != "":
		return fmt.Sprintf("done: %d bytes in the blob store", e.Bytes)
	case e.Bytes > 0:
		return "done: " + console.Sanitize(console.Abbreviate(strings.TrimSpace(string(e.Value)), 60))
	}
	return "done"
}
