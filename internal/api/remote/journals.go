package remote

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
)

// LoadJournal returns the entries of a job's journal.
func (w *Worker) LoadJournal(ctx context.Context, in api.JournalRequest) (l journal.Listing, err error) {
	writer, err := w.journalOf(ctx, in.Job)
	if err == nil && in.Durable {
		l, err = writer.Open(ctx, w.s)
	} else if err == nil {
		l.Entries, err = writer.Load(ctx, w.s)
	}
	if err != nil {
		return l, err
	}
	size := len(l.Input)
	for _, e := range l.Entries {
		size += len(e.Name) + len(e.Value) + len(e.Error) + len(e.Detail)
	}
	return l, w.caller.Reserve(size)
}

// PeekJournal returns the progress of a job's journal.
func (w *Worker) PeekJournal(ctx context.Context, job string) (journal.Progress, error) {
	writer, err := w.journalOf(ctx, job)
	if err != nil {
		return journal.Progress{}, err
	}
	return writer.Peek(ctx, w.s)
}

// WriteEntry performs one step, sleep or receive of a job. It is idempotent.
func (w *Worker) WriteEntry(ctx context.Context, in api.EntryRequest) (reply journal.Reply, err error) {
	writer, err := w.journalOf(ctx, in.Job)
	if err == nil {
		reply, err = writer.Apply(ctx, w.s, journal.Request{
			Key: in.Key, Failure: in.Failure, Value: in.Value, Seconds: in.Seconds, Sent: in.Sent,
			Durable: in.Durable, Begin: in.Begin, Cancel: in.Cancel, Task: in.Task, Cases: in.Cases,
		})
	}
	if err != nil {
		return reply, err
	}
	return reply, w.caller.Reserve(len(reply.Value))
}

func (w *Worker) journalOf(ctx context.Context, id string) (*durable.Writer, error) {
	jobs, err := w.findJobs(ctx, []string{id})
	if err != nil {
		return nil, err
	}
	j := jobs[0]
	switch {
	case j == nil:
		return nil, journal.ErrStale
	case j.fault != nil: // For example, a secret was removed, so values cannot be masked.
		return nil, journal.Refusef("%v", j.fault)
	}
	a := durable.Attempt{Task: j.task, Spec: &j.spec, Instance: w.instance, Fence: j.fence, Mask: j.newMask(), Blobs: w.blobs}
	a.IdempotencyKey = w.idempotencyKey(j)
	return w.writers.writerOf(j, a), nil
}

// checkAwaits returns an error if a report has an invalid suspension.
func checkAwaits(r *api.JobReport) error {
	if r.Awaits == "" {
		return nil
	}
	if key, ok := journal.ParseKey(r.Awaits); !ok || key.IsAnnounced() || key.Kind == journal.Publish || r.Outcome != "snoozed" {
		return invalidf("invalid awaits %.80q: copy it from the entry's response, and report the outcome snoozed", r.Awaits)
	}
	return nil
}
