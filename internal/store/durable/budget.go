package durable

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// znodeBytes estimates a server's memory for a znode without its data.
const znodeBytes = 300

// An idleJournal is a journal and a mailbox whose tasks have all left /tasks.
type idleJournal struct {
	head    head
	version int32 // of the head, or -1
	bytes   int
	newest  task.ID // the family's latest run when the journal was measured
}

// enforceBudget evicts the oldest idle journals above MaxBytes, but first the states of successful tasks, which no
// resume needs. The list of live tasks is sorted.
func (w *Sweeper) enforceBudget(ctx context.Context, names, live []string) error {
	if w.MaxBytes == 0 {
		return nil
	}
	earlier := w.idle
	idle, err := w.findIdle(ctx, names, live)
	if w.idle = idle; err != nil {
		return err
	}
	total := 0
	for _, id := range slices.SortedFunc(maps.Keys(idle), func(a, b task.ID) int { return compareWorth(idle[b], idle[a]) }) {
		j := idle[id]
		if total += j.bytes; j.bytes > 0 && (total > w.MaxBytes || j.head.Evicted) && reflect.DeepEqual(earlier[id], j) {
			delete(idle, id)
			err = cmp.Or(w.evict(ctx, id, j), err)
		}
	}
	return err
}

// compareWorth orders journals by how long they deserve to stay.
func compareWorth(a, b idleJournal) int {
	switch {
	case a.head.StateOnly == b.head.StateOnly:
		return task.CompareIDs(a.newest, b.newest)
	case a.head.StateOnly:
		return -1
	}
	return 1
}

// findIdle measures a journal again only if its family has a new run.
func (w *Sweeper) findIdle(ctx context.Context, names, live []string) (map[task.ID]idleJournal, error) {
	isLive := func(name string) bool {
		_, found := slices.BinarySearch(live, name)
		return found
	}
	retried, _, err := w.Session.Children(ctx, task.RetriesPath)
	if err := readError(coordinator.Got{Err: err}); err != nil {
		return nil, err
	}
	slices.Sort(retried)
	slices.Sort(names)
	idle := make(map[task.ID]idleJournal)
	for _, name := range slices.DeleteFunc(slices.Compact(names), isLive) {
		id := task.ID(name)
		if w.missing[id] && !w.spared[id] {
			continue // The sweep deletes this journal anyway.
		}
		j, isKnown := w.idle[id]
		if !isKnown {
			if j, err = w.measure(ctx, id); err != nil {
				return nil, err
			}
		}
		runs, root := []string{name}, string(cmp.Or(j.head.Root, id))
		if _, found := slices.BinarySearch(retried, root); found {
			retries, _, err := w.Session.Children(ctx, task.RetriesPath+"/"+root)
			if err := readError(coordinator.Got{Err: err}); err != nil {
				return nil, err
			}
			runs = append(runs, retries...)
		}
		newest := task.ID(slices.Max(runs))
		if !slices.ContainsFunc(runs, isLive) && !isLive(string(j.head.Holder)) && (!isKnown || j.newest == newest) {
			j.newest = newest
			idle[id] = j
		}
	}
	return idle, nil
}

func (w *Sweeper) measure(ctx context.Context, id task.ID) (idleJournal, error) {
	mailbox := journal.MailboxPath(id)
	got := w.Session.ReadEach(ctx, []coordinator.Read{
		coordinator.ReadData(journal.Path(id)), coordinator.ReadData(mailbox), coordinator.ReadChildren(mailbox),
	})
	j := idleJournal{head: parseHead(got[0]), version: got[0].Stat.Version}
	if got[0].Err != nil {
		j.head, j.version = parseHead(got[1]), -1
	}
	j.bytes = j.head.Bytes + got[0].Stat.NumChildren*znodeBytes
	if !j.head.Evicted {
		j.bytes += j.head.StateBytes
	}
	for _, message := range w.Session.GetEach(ctx, childPaths(mailbox, got[2].Names)) {
		j.bytes += len(message.Bytes) + znodeBytes
		got = append(got, message)
	}
	return j, readError(got...)
}

// evict marks the head first, so that a resumed task fails instead of repeating the deleted steps.
func (w *Sweeper) evict(ctx context.Context, id task.ID, j idleJournal) error {
	h := j.head
	data := encode(head{Root: h.Root, Evicted: true, Progress: h.Progress, StateBytes: h.StateBytes, StateOnly: h.StateOnly})
	mark := coordinator.SetOp(journal.Path(id), data, j.version)
	if j.version < 0 {
		mark = coordinator.CreateOp(mark.Path(), data, coordinator.Persistent)
	}
	if err := w.Term.Write(ctx, mark); coordinator.IsOutdated(err) { // The task has just been resumed.
		return nil
	} else if err != nil {
		return err
	}
	for _, dir := range []string{journal.Path(id), journal.MailboxPath(id)} {
		names, _, err := w.Session.Children(ctx, dir)
		if err := cmp.Or(readError(coordinator.Got{Err: err}), Delete(ctx, w.Term, childPaths(dir, names))); err != nil {
			return err
		}
	}
	return nil
}
