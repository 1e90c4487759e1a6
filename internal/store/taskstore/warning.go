package taskstore

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

// WarningPath returns the path of the text of a task's [EarlyWarnings]. It exists if there are any.
func WarningPath(id task.ID) string { return task.Path(id) + "/warning" }

// warningListPath returns the path of the same warnings with their codes. Releases up to 1.3.0 use only the text.
func warningListPath(id task.ID) string { return task.Path(id) + "/warnings" }

// EarlyWarnings holds the warnings that a master has recorded before a task's start. The writer of the task's attempt
// copies them: the master for an array, and the worker for any other task.
type EarlyWarnings struct {
	List []task.Warning

	hasText, hasList bool
	version          int32 // of the text
}

// A Getter reads znodes.
type Getter interface {
	Get(ctx context.Context, path string) ([]byte, coordinator.Stat, error)
}

// ReadEarlyWarnings reads the early warnings of a task. It makes one request if there are none.
func ReadEarlyWarnings(ctx context.Context, g Getter, id task.ID) (EarlyWarnings, error) {
	text, stat, err := g.Get(ctx, WarningPath(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		return EarlyWarnings{}, nil
	} else if err != nil {
		return EarlyWarnings{}, err
	}
	data, _, err := g.Get(ctx, warningListPath(id))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return EarlyWarnings{}, err
	}
	var list []task.Warning
	if json.Unmarshal(data, &list) != nil || warning.Text(list) != string(text) { // An older master has written the text.
		list = nil
	}
	return EarlyWarnings{warning.ListOrText(list, string(text)), true, err == nil, stat.Version}, nil
}

// Adding returns the operations that add warnings to a task, or nil if none of them is new. The operations fail if
// the task's warnings have changed since e was read.
func (e EarlyWarnings) Adding(id task.ID, warnings ...task.Warning) []coordinator.Op {
	all := task.Attempt{Warnings: e.List}
	warning.Add(&all, warnings...)
	if len(all.Warnings) == len(e.List) {
		return nil
	}
	write := func(path string, data []byte, exists bool, version int32) coordinator.Op {
		if exists {
			return coordinator.SetOp(path, data, version)
		}
		return coordinator.CreateOp(path, data, coordinator.Persistent)
	}
	list, _ := json.Marshal(all.Warnings) // Strings always have an encoding.
	return []coordinator.Op{
		write(WarningPath(id), []byte(all.Warning), e.hasText, e.version),
		write(warningListPath(id), list, e.hasList, coordinator.AnyVersion),
	}
}
