package durable

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

const (
	maxOpenFailures = 1000 // limits the size of the head; further failures are final
	maxReopened     = 32   // open failures per transaction
)

// noteEntry updates the open failures for a written entry.
//
// A failure stays open until the function starts another call, because that call may be a compensation. Steps, submits
// and sends start with a request of their own, so their outcomes are no reaction to an open failure.
func (h *head) noteEntry(e *journal.Entry, isDeclared bool) {
	hasStartedEarlier := e.Kind == journal.Step || e.IsAnnounced() && e.IsFinal()
	if !isDeclared || !hasStartedEarlier || e.Cancelled {
		h.OpenFailures = nil
	}
	if isDeclared && e.Failed && !e.Rerun && len(h.OpenFailures) < maxOpenFailures {
		h.OpenFailures = append(slices.Clip(h.OpenFailures), journal.Hash(e.Key.String()))
	}
}

// followsBackoff reports whether a step's backoff has suspended the previous attempt. The open failures must then not
// run again yet, or two failing steps would renew each other's retries forever.
func (w *Writer) followsBackoff(ctx context.Context, s *coordinator.Session) (bool, error) {
	t, err := taskstore.Load(ctx, s, w.Task, taskstore.Parts{Attempts: 1})
	if errors.Is(err, taskstore.ErrNoTask) {
		return false, journal.ErrStale
	}
	if err != nil || len(t.Attempts) == 0 {
		return false, err
	}
	awaited, _ := journal.ParseKey(t.Attempts[len(t.Attempts)-1].Awaits)
	return awaited.Kind == journal.Step, nil
}

// reopenFailures returns the operations that mark the failures that run again, and updates the head. These are the
// first count open failures, and the failures that an operator has named.
//
// The marks are stored, because a step may take effect again before its new outcome is recorded.
func (w *Writer) reopenFailures(ctx context.Context, s *coordinator.Session, h *head, count int) (ops []coordinator.Op, _ error) {
	names := slices.Clone(h.OpenFailures[:count])
	h.OpenFailures = h.OpenFailures[count:]
	if mailbox := journal.MailboxPath(w.id); w.Task != w.id { // The task was resumed.
		mail, _, err := s.Children(ctx, mailbox)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		for _, request := range mail {
			if name, ok := strings.CutPrefix(request, journal.RerunPrefix); ok {
				names, ops = append(names, name), append(ops, coordinator.DeleteOp(mailbox+"/"+request, coordinator.AnyVersion))
			}
		}
	}
	slices.Sort(names)
	paths := childPaths(journal.Path(w.id), slices.Compact(names))
	all := s.GetEach(ctx, paths)
	for i, got := range all {
		if r, err := parseRecord(got); err == nil && r.Failed && !r.Rerun {
			r.Rerun, r.Attempts, r.At = true, 0, time.Time{}
			data := encode(r)
			h.Bytes += len(data) - r.size
			ops = append(ops, coordinator.SetOp(paths[i], data, coordinator.AnyVersion))
		}
	}
	return ops, readError(all...)
}

// FindFailures returns the failed entries with the given names. A name selects its last failure, unless it has the
// form NAME#N. The failure of a child has the child's ID as its name.
func FindFailures(entries []journal.Entry, names []string) (keys []journal.Key, _ error) {
	var failed []string
	byName := make(map[string]journal.Key)
	for _, e := range entries {
		if e.Failed {
			_, numbered, _ := strings.Cut(e.Key.String(), ":")
			byName[e.Name], byName[numbered] = e.Key, e.Key
			if e.Kind == journal.Result {
				byName[task.ID(e.Name).Short()] = e.Key
			}
			failed = append(failed, strings.TrimSuffix(numbered, "#1"))
		}
	}
	for _, name := range names {
		key, ok := byName[name]
		if !ok {
			const maxListed = 10
			list := strings.Join(failed[max(0, len(failed)-maxListed):], ", ")
			return nil, journal.Refusef("the journal has no failed step %.80q; failed steps: %s", name, cmp.Or(list, "none"))
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// SetReruns makes the next resume of a task run the given failed steps again. It replaces earlier requests.
func SetReruns(ctx context.Context, s *coordinator.Session, id task.ID, spec *task.Spec, keys []journal.Key) error {
	mailbox := journal.MailboxPath(journal.Of(id, spec))
	var wanted []string
	for _, key := range keys {
		wanted = append(wanted, journal.RerunPrefix+journal.Hash(key.String()))
	}
	slices.Sort(wanted)
	wanted = slices.Compact(wanted)
	return retryConflicts(func() error {
		mail, _, err := s.Children(ctx, mailbox)
		if err != nil && (!errors.Is(err, coordinator.ErrNoNode) || len(keys) == 0) {
			return readError(coordinator.Got{Err: err})
		}
		ops := dirOps(mailbox, err, spec)
		for _, name := range mail {
			if strings.HasPrefix(name, journal.RerunPrefix) {
				ops = append(ops, coordinator.DeleteOp(mailbox+"/"+name, coordinator.AnyVersion))
			}
		}
		for _, name := range wanted {
			ops = append(ops, coordinator.CreateOp(mailbox+"/"+name, nil, coordinator.Persistent))
		}
		if len(ops) == 0 {
			return nil
		}
		return commit(ctx, s, ops...)
	})
}
