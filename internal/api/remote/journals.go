package remote

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
)

// LoadJournal returns the entries of a job's journal.
func (w *Worker) LoadJournal(ctx context.Context, in api.JournalRequest) (l journal.Listing, err error) {
	j, err := w.findRunningJob(ctx, in.Job)
	if err != nil {
		return l, err
	}
	if l, err = w.loadWith(ctx, w.writers.writerOf(j, w.attemptOf(j), j.opensEmptyJournal(&in)), &in); err != nil {
		return l, err
	}
	return l, w.caller.Reserve(listingSize(&l))
}

// opensEmptyJournal reports whether the request opens the journal of a first attempt, which needs no read.
func (j *job) opensEmptyJournal(in *api.JournalRequest) bool {
	return in.Durable && !durable.IsReplay(&j.spec, j.attempt)
}

func (w *Worker) loadWith(ctx context.Context, writer *durable.Writer, in *api.JournalRequest) (journal.Listing, error) {
	if in.Durable {
		return writer.Open(ctx, w.s)
	}
	entries, err := writer.Load(ctx, w.s)
	return journal.Listing{Entries: entries}, err
}

// listingSize returns the approximate bytes that a journal adds to a response.
func listingSize(l *journal.Listing) int {
	size := len(l.Input)
	for _, e := range l.Entries {
		size += len(e.Name) + len(e.Value) + len(e.Error) + len(e.Detail)
	}
	return size
}

// PeekJournal returns the progress of a job's journal.
func (w *Worker) PeekJournal(ctx context.Context, job string) (journal.Progress, error) {
	j, err := w.findRunningJob(ctx, job)
	if err != nil {
		return journal.Progress{}, err
	}
	return durable.NewWriter(w.attemptOf(j), false).Peek(ctx, w.s)
}

// WriteEntry performs one step, sleep or receive of a job. It is idempotent.
func (w *Worker) WriteEntry(ctx context.Context, in api.EntryRequest) (reply journal.Reply, err error) {
	j, err := w.findRunningJob(ctx, in.Job)
	if err != nil {
		return reply, err
	}
	if reply, err = w.writers.writerOf(j, w.attemptOf(j), false).Apply(ctx, w.s, in.Request()); err != nil {
		return reply, err
	}
	return reply, w.caller.Reserve(len(reply.Value))
}

// findRunningJob loads a job, and returns an error unless the job can use its journal.
func (w *Worker) findRunningJob(ctx context.Context, id string) (*job, error) {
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
	return j, nil
}

// attemptOf describes a loaded job to its journal.
func (w *Worker) attemptOf(j *job) durable.Attempt {
	return durable.Attempt{
		Task: j.task, Spec: &j.spec, Instance: w.instance, Fence: j.fence, Mask: j.newMask(), Blobs: w.blobs,
		IdempotencyKey: w.idempotencyKey(j), Turns: &w.turns,
	}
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
