package placement

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// WaitsForStore reports whether the worker takes no task with these capabilities until the blob store is back.
func WaitsForStore(w *task.Registration, capabilities []string) bool {
	return slices.ContainsFunc(w.Suspended, func(c string) bool { return slices.Contains(capabilities, c) })
}
