package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Journals reads the steps and the published states of durable functions, and sends messages to them.
type Journals interface {
	Journal(ctx context.Context, id task.ID) (journal.Listing, error)
	JournalValue(ctx context.Context, id task.ID, key journal.Key) ([]byte, error)
	PublishedState(ctx context.Context, id task.ID) (journal.PublishedState, error)
	Send(ctx context.Context, id task.ID, m durable.Message) error
}

// previewBytes is the size to which [Direct.Journal] truncates values.
const previewBytes = 200

// Journal returns a task's steps, sleeps and receives, with the beginning of each value.
func (d Direct) Journal(ctx context.Context, id task.ID) (l journal.Listing, err error) {
	err = d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
		of := journal.Of(id, &t.Spec)
		if l, err = durable.List(ctx, s, of); err == nil && l.Unread > 0 {
			l.UnreadTopics, err = durable.UnreadTopics(ctx, s, of)
		}
		return err
	})
	for i, e := range l.Entries {
		if n := previewBytes; len(e.Value) > n {
			for n > previewBytes-utf8.UTFMax && !utf8.RuneStart(e.Value[n]) {
				n--
			}
			l.Entries[i].Value = e.Value[:n]
		}
	}
	return l, err
}

// JournalValue returns the whole value of a step, a message or another entry. The error wraps [journal.ErrNoValue] if
// the call has not succeeded, or if the journal is gone.
func (d Direct) JournalValue(ctx context.Context, id task.ID, key journal.Key) ([]byte, error) {
	e, err := d.JournalEntry(ctx, id, key)
	if err != nil {
		return nil, err
	}
	return d.LoadValue(ctx, id, e)
}

// JournalEntry is the first half of [Direct.JournalValue]. It reads only one entry, and not the blob store.
func (d Direct) JournalEntry(ctx context.Context, id task.ID, key journal.Key) (e journal.Entry, err error) {
	err = d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
		of := journal.Of(id, &t.Spec)
		if e, err = durable.ReadEntry(ctx, s, of, key); !e.Done && s.Sync(ctx, task.TasksPath) == nil { // This server may lag.
			e, err = durable.ReadEntry(ctx, s, of, key)
		}
		switch {
		case errors.Is(err, journal.ErrNoValue):
			return cmp.Or(durable.CheckKept(ctx, s, t), err)
		case err != nil:
			return err
		}
		if e.Masked {
			return secret.MaskedError("the value of " + e.Label())
		}
		return e.CheckValue()
	})
	return e, err
}

// LoadValue is the second half of [Direct.JournalValue].
func (d Direct) LoadValue(ctx context.Context, id task.ID, e journal.Entry) ([]byte, error) {
	if e.Blob == "" {
		return e.Value, nil
	}
	value, err := d.client.Blobs().Store(blobstore.ClientPatience).ReadAll(ctx, e.Blob, journal.MaxValue)
	if err != nil {
		return nil, fmt.Errorf("%s: download the value of %s: %w", id, e.Label(), err)
	}
	return value, nil
}

// FindEntry returns the entry that [journal.Listing.Find] selects in a task's journal.
func FindEntry(ctx context.Context, q Journals, id task.ID, name string) (journal.Entry, error) {
	l, err := q.Journal(ctx, id)
	if err != nil {
		return journal.Entry{}, err
	}
	if len(l.Entries) == 0 { // The error of this request explains a journal that was deleted.
		if _, err := q.JournalValue(ctx, id, journal.Key{Kind: journal.Step, Name: name, N: 1}); err != nil {
			return journal.Entry{}, err
		}
	}
	e, err := l.Find(name)
	if err != nil {
		return e, fmt.Errorf("%s: %w", id, err)
	}
	return e, nil
}

// PublishedState returns the latest state that a task, or a task that has resumed it, has published.
func (d Direct) PublishedState(ctx context.Context, id task.ID) (state journal.PublishedState, err error) {
	err = d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
		state, err = durable.ReadState(ctx, s, journal.Of(id, &t.Spec))
		return err
	})
	return state, err
}

// Send stores a message for a task, or for the task that has resumed it. The error wraps [submit.ErrFinal] if that
// task has finished.
func (d Direct) Send(ctx context.Context, id task.ID, m durable.Message) error {
	if err := cmp.Or(journal.CheckName(m.Topic), journal.CheckSize(len(m.Value))); err != nil {
		return err
	}
	if err := fieldsize.Check(&fieldsize.Message{Key: m.Key}); err != nil {
		return InvalidError(err.Error())
	}
	m.Key = cmp.Or(m.Key, rand.Text())
	err := d.sendTo(ctx, id, m)
	if errors.Is(err, submit.ErrNoTask) {
		if id, err = d.ResumedAs(ctx, id); err == nil {
			err = d.sendTo(ctx, id, m)
		}
	}
	return err
}

// ResumedAs returns a task that has continued the journal of a deleted task. The error wraps [submit.ErrNoTask] if
// there is none.
func (d Direct) ResumedAs(ctx context.Context, id task.ID) (resumed task.ID, _ error) {
	err := d.withSession(ctx, func(s *coordinator.Session) error {
		root, err := durable.RetryRoot(ctx, s, id)
		if err != nil {
			return err
		}
		family, err := d.client.Retries().Whole(ctx, retries.Link{ID: cmp.Or(root, id)})
		for _, run := range family {
			if t, err := taskstore.Load(ctx, s, run.ID, taskstore.Parts{}); err != nil || t.Spec.Journal == id {
				resumed = run.ID
				return err
			}
		}
		return cmp.Or(err, submit.ErrNoTask)
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", id, err)
	}
	return resumed, nil
}

func (d Direct) sendTo(ctx context.Context, id task.ID, m durable.Message) error {
	return d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) (err error) {
		if t.Spec.Array != nil || t.Spec.AwaitsItems() || t.Spec.Workflow != nil || t.Spec.Control != "" {
			return journal.Refusef("only a single task or a step of a workflow can receive messages")
		}
		if t.IsFinished() {
			if t, err = d.continuation(ctx, s, t); err != nil {
				return err
			}
		}
		if err = durable.Send(ctx, s, blobstore.Sender{Client: d.client.Blobs()}, t.ID, &t.Spec, m); errors.Is(err, durable.ErrFinished) {
			return submit.ErrFinal
		}
		if full, ok := errors.AsType[*durable.FullError](err); ok {
			return &submit.FullError{
				Scope: full.Kind, Name: full.Name, Bytes: true, Limit: full.Limit.Bytes, Waiting: full.Used.Bytes, Wanted: full.Wanted.Bytes,
			}
		}
		return err
	})
}

// continuation returns the unfinished task that shares the journal of t, or else t.
func (d Direct) continuation(ctx context.Context, s *coordinator.Session, t *taskstore.Snapshot) (*taskstore.Snapshot, error) {
	family, err := d.client.Retries().Family(ctx, t.ID, lookup.Nearby)
	for _, run := range family {
		if run.Status != "" {
			continue
		}
		next, err := taskstore.Load(ctx, s, run.ID, taskstore.Parts{})
		if err != nil || next.Spec.Journal == journal.Of(t.ID, &t.Spec) && next.Spec.Owner == t.Spec.Owner {
			return &next, err
		}
	}
	return t, err
}

// Wake ends a suspended task's sleep, or makes its receive time out.
func (d Direct) Wake(ctx context.Context, id task.ID) error {
	var awaits string // A repeated try must not skip the next wait too.
	err := d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
		isFirstTry := awaits == ""
		if awaits = cmp.Or(awaits, t.Last().Awaits); isFirstTry && t.IsFinished() {
			return submit.ErrFinal
		}
		if awaits == "" {
			return journal.ErrNotSuspended
		}
		skipped, err := durable.Skip(ctx, s, id, &t.Spec, awaits)
		if err == nil && !skipped && isFirstTry {
			return journal.ErrNotSuspended
		}
		return err
	})
	return d.auditTasks(ctx, err, "wake", "", id)
}

// withSnapshot calls a function with a task and its last attempt. It repeats the call after temporary errors.
func (d Direct) withSnapshot(ctx context.Context, id task.ID, use func(*coordinator.Session, *taskstore.Snapshot) error) error {
	err := d.withSession(ctx, func(s *coordinator.Session) error {
		t, err := taskstore.Load(ctx, s, id, taskstore.Parts{Attempts: 1})
		if errors.Is(err, submit.ErrNoTask) && s.Sync(ctx, task.TasksPath) == nil { // This server may lag.
			t, err = taskstore.Load(ctx, s, id, taskstore.Parts{Attempts: 1})
		}
		if err != nil {
			return err
		}
		return use(s, &t)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	return nil
}

// withSession calls a function with the current session. It repeats the call after temporary errors.
func (d Direct) withSession(ctx context.Context, use func(*coordinator.Session) error) error {
	return d.client.Update(ctx, nil, use)
}
