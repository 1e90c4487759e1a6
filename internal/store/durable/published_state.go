package durable

import (
	"bytes"
	"context"
	"encoding/json"
	"path"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// stateName is the name of the entry with a journal's published state.
var stateName = path.Base(journal.EntryPath("task", journal.StateKey))

// publish replaces the published state, unless it has that value already. A state is no call: it makes no failure
// final, and fits into a full journal.
func (w *Writer) publish(ctx context.Context, s *coordinator.Session, value []byte) (journal.Entry, error) {
	e := journal.Entry{Key: journal.StateKey, Content: journal.Content{Value: value, Bytes: len(value)}, Done: true}
	data, entryPath := encode(record{Entry: e}), journal.EntryPath(w.id, e.Key)
	err := w.transact(func() error {
		got, err := w.readEntry(ctx, s, e.Key)
		if err != nil || bytes.Equal(got.Bytes, data) {
			return err
		}
		op, h := coordinator.SetOp(entryPath, data, coordinator.AnyVersion), w.head
		if got.Err != nil {
			op = coordinator.CreateOp(entryPath, data, coordinator.Persistent)
		}
		h.StateBytes = len(data)
		return w.write(ctx, s, h, op)
	})
	e.Value = nil // The function does not read its state.
	return e, err
}

// ReadState returns the published state of a journal. It fails if the budget has evicted the journal.
func ReadState(ctx context.Context, s *coordinator.Session, id task.ID) (journal.PublishedState, error) {
	// An eviction marks the head before it deletes the entry.
	got := s.GetEach(ctx, []string{journal.EntryPath(id, journal.StateKey), journal.Path(id)})
	switch err := readError(got...); {
	case err != nil:
		return journal.PublishedState{}, err
	case got[0].Err == nil:
		r, err := parseRecord(got[0])
		return journal.PublishedState{Value: json.RawMessage(r.Value), At: r.At}, err
	}
	if h := parseHead(got[1]); h.Evicted && h.StateBytes > 0 {
		return journal.PublishedState{}, journal.Refusef(`the published state was deleted to stay within "mw master --history-bytes"`)
	}
	return journal.PublishedState{}, nil
}
