package taskstore

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Series is a kind of numbered children of an array's znode.
type Series func(id task.ID, k int) string

// The series of an array.
var (
	Values  Series = array.ValuesPath
	States  Series = array.BlockPath
	Results Series = array.ResultsPath
)

// Name returns the name of the child with the number k.
func (x Series) Name(k int) string { return path.Base(x("task", k)) }

// Has reports whether a child belongs to the series; see [Parts].Children.
func (x Series) Has(name string) bool {
	return strings.HasPrefix(name, strings.TrimSuffix(x.Name(0), "0"))
}

// Read reads the child with the number k. The error is [ErrNoTask] if the elements of the array are not stored.
func (x Series) Read(ctx context.Context, s *coordinator.Session, id task.ID, k int) ([]byte, error) {
	data, _, err := s.Get(ctx, x(id, k))
	if !errors.Is(err, coordinator.ErrNoNode) {
		return data, err
	}
	if liveErr := CheckLive(ctx, s, id); !errors.Is(liveErr, ErrNoTask) {
		return nil, cmp.Or(liveErr, err)
	}
	t, loadErr := LoadArchivedArray(ctx, s, id, func(name string) bool { return name == x.Name(k) })
	if data, found := t.Children[x.Name(k)]; found {
		return data, nil
	}
	return nil, cmp.Or(loadErr, err)
}

// LoadArchivedArray returns the snapshot of an array that is known not to be in /tasks, with the selected children. The
// error wraps [ErrNoTask] unless the history has the array's elements.
func LoadArchivedArray(ctx context.Context, s *coordinator.Session, id task.ID, children func(name string) bool) (Snapshot, error) {
	one := []Snapshot{{ID: id}}
	if err := fillArchived(ctx, s, one, Parts{Children: children}); err != nil {
		return Snapshot{}, err
	}
	switch t := one[0]; {
	case t.ElementsKept:
		return t, nil
	case t.Counts != nil:
		return Snapshot{}, onlyCountsError{}
	}
	return Snapshot{}, ErrNoTask
}

// An onlyCountsError is the [ErrNoTask] of an array that the history has without its elements.
type onlyCountsError struct{}

func (onlyCountsError) Error() string { return "the history has not kept the elements of the array" }
func (onlyCountsError) Unwrap() error { return ErrNoTask }

// ReadChanged returns one result for each of the given zxids. It reads the data of child k only if the child's Mzxid
// is above zxids[k].
func (x Series) ReadChanged(ctx context.Context, s *coordinator.Session, id task.ID, zxids []int64) []coordinator.Got {
	all := make([]coordinator.Got, len(zxids))
	var l loader
	for k := range all {
		l.queue(coordinator.ReadExists(x(id, k)), func(got coordinator.Got) {
			all[k] = got
			if got.Stat.Mzxid > zxids[k] {
				l.queue(coordinator.ReadData(x(id, k)), func(got coordinator.Got) { all[k] = got })
			}
		})
	}
	l.run(ctx, s)
	return all
}

// CheckLive returns [ErrNoTask] if the task is not in /tasks.
func CheckLive(ctx context.Context, s *coordinator.Session, id task.ID) error {
	err := Stats(ctx, s, id)[0].Err
	if errors.Is(err, coordinator.ErrNoNode) {
		return ErrNoTask
	}
	return err
}

// Counts reads an array's element counts. The error is [coordinator.ErrNoNode] if none are stored.
func Counts(ctx context.Context, s *coordinator.Session, id task.ID) (array.Counts, error) {
	data, _, err := s.Get(ctx, array.CountsPath(id))
	return array.ParseCounts(data), err
}

// Interruptions reads the interruptions of an array's elements. That takes one request if any element has finished.
func Interruptions(ctx context.Context, s *coordinator.Session, id task.ID) (records.Interruptions, error) {
	data, _, err := s.Get(ctx, array.CountsPath(id))
	if !errors.Is(err, coordinator.ErrNoNode) {
		return records.ParseInterruptions(data), err
	}
	t, err := Load(ctx, s, id, Parts{})
	return t.Interruptions, err
}

// FollowCounts watches an array's element counts, which change whenever elements finish.
func FollowCounts(ctx context.Context, s *coordinator.Session, id task.ID) <-chan coordinator.Data {
	return s.FollowData(ctx, array.CountsPath(id))
}
