package taskstore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/syntax/rawjson"
	"github.com/mwqueue/mw/task"
)

// The functions in this file read single records, for callers that need no whole snapshot.

// Counter returns the number of the next task and the Stat of /tasks. Both are zero if /tasks does not exist.
func Counter(ctx context.Context, s *coordinator.Session) (task.Seq, coordinator.Stat, error) {
	data, stat, err := s.Get(ctx, task.TasksPath)
	if err != nil {
		return 0, coordinator.Stat{}, ignoreMissing(err)
	}
	return task.NextTaskSeq(data, stat.Cversion, stat.NumChildren), stat, nil
}

// Specs reads the encoded specs of live tasks.
func Specs(ctx context.Context, s *coordinator.Session, ids ...task.ID) []coordinator.Got {
	return readEach(ctx, s, ids, func(id task.ID) coordinator.Read { return coordinator.ReadData(task.Path(id)) })
}

// Spec reads the spec of a live or archived task. A missing task has the zero spec.
func Spec(ctx context.Context, s *coordinator.Session, id task.ID) (task.Spec, error) {
	data, _, err := s.Get(ctx, task.Path(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		t, err := LoadArchived(ctx, s, id)
		return t.Spec, err
	}
	spec, _ := task.ParseSpec(data) // an invalid spec has no name
	return spec, err
}

// ParseSpec is like [task.ParseSpec], but a large payload shares the memory of data.
func ParseSpec(data []byte) (task.Spec, error) {
	rest, payloads := rawjson.Detach(data, payloadPath)
	spec, err := task.ParseSpec(rest)
	spec.Payload = payloads.Restore(spec.Payload)
	return spec, err
}

var payloadPath = rawjson.Path{"payload"}

// Stats is like [Specs], but reads no data.
func Stats(ctx context.Context, s *coordinator.Session, ids ...task.ID) []coordinator.Got {
	return readEach(ctx, s, ids, func(id task.ID) coordinator.Read { return coordinator.ReadExists(task.Path(id)) })
}

func readEach[T any](ctx context.Context, s *coordinator.Session, all []T, read func(T) coordinator.Read) []coordinator.Got {
	reads := make([]coordinator.Read, len(all))
	for i, item := range all {
		reads[i] = read(item)
	}
	return s.ReadEach(ctx, reads)
}

// An Attempt is a finished attempt. Its record never changes.
type Attempt struct {
	Number   int
	Recorded time.Time // Recorded and Zxid are zero if the task is archived.
	Zxid     int64
	task.Attempt
}

func newAttempt(n int, got coordinator.Got) Attempt {
	return Attempt{n, got.Stat.Ctime, got.Stat.Czxid, task.ParseAttempt(got.Bytes)}
}

// An AttemptID identifies an attempt.
type AttemptID struct {
	Task   task.ID
	Number int
}

// Attempts reads attempts of live tasks. The result has the zero value for an attempt that is missing or unreadable.
func Attempts(ctx context.Context, s *coordinator.Session, ids []AttemptID) ([]Attempt, error) {
	attempts := make([]Attempt, len(ids))
	read := func(id AttemptID) coordinator.Read { return coordinator.ReadData(task.AttemptPath(id.Task, id.Number)) }
	for i, got := range readEach(ctx, s, ids, read) {
		if got.Err == nil {
			attempts[i] = newAttempt(ids[i].Number, got)
		} else if ignoreUnreadable(got.Err) != nil {
			return nil, got.Err
		}
	}
	return attempts, nil
}

// A Completion holds the results of [CompletionReads].
type Completion [3]coordinator.Got

// CompletionReads returns the reads that fetch the result of a task with one attempt in a single round trip. The
// status is read first. The children are listed last, so they include what the other reads have found.
func CompletionReads(id task.ID) []coordinator.Read {
	return []coordinator.Read{
		coordinator.ReadData(task.StatusPath(id)),
		coordinator.ReadData(task.AttemptPath(id, 1)),
		coordinator.ReadChildren(task.Path(id)),
	}
}

// Completions reads the completions of several tasks.
func Completions(ctx context.Context, s *coordinator.Session, ids []task.ID) []Completion {
	var reads []coordinator.Read
	for _, id := range ids {
		reads = append(reads, CompletionReads(id)...)
	}
	got, all := s.ReadEach(ctx, reads), make([]Completion, len(ids))
	for i := range all {
		got = got[copy(all[i][:], got):]
	}
	return all
}

// Load returns a snapshot that has at least the task's place, its status and, if the task has finished, its last
// attempt. It sends requests only if the completion lacks one of them.
func (c *Completion) Load(ctx context.Context, s *coordinator.Session, id task.ID) (Snapshot, error) {
	if t, ok := c.Snapshot(id); ok {
		return t, nil
	}
	return Load(ctx, s, id, Parts{Attempts: 1})
}

// Snapshot is like [Completion.Load], but returns false instead of sending requests.
func (c *Completion) Snapshot(id task.ID) (Snapshot, bool) {
	status, first, children := c[0], c[1], c[2]
	t := Snapshot{ID: id, Place: Live, LastNumber: task.LastAttempt(children.Names)}
	switch {
	case children.Err == nil && errors.Is(status.Err, coordinator.ErrNoNode):
		return t, true
	case cmp.Or(status.Err, children.Err) != nil, t.LastNumber > 1, t.LastNumber == 1 && first.Err != nil:
		return t, false
	case t.LastNumber == 1:
		t.addAttempt(newAttempt(1, first))
	}
	t.setStatus(status)
	return t, true
}
