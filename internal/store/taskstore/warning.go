package taskstore

import "github.com/mwqueue/mw/task"

// WarningPath returns the path of the warning that the master has recorded before a task's start. The writer of the
// task's attempt copies it: the master for an array, and the worker for any other task.
func WarningPath(id task.ID) string { return task.Path(id) + "/warning" }
