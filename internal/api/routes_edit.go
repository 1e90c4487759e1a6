package api

import (
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// These routes change the settings of waiting tasks.
var (
	EditTask = Call[TaskEdit, None]{
		Name: "editTask", Method: "POST", Path: "/v1/tasks/{id}/edit", Role: auth.User, Own: true, Once: true,
		Summary: "Change the priority, start time, queue or resources of a waiting task",
	}
	EditTasks = Stream[Body[EditRequest], TaskReport, None]{
		Name: "editTasks", Method: "POST", Path: "/v1/tasks/edit", Role: auth.User, Once: true, MaxBody: MaxArrayBody,
		Summary: "Change several waiting tasks, and stream one report per task",
	}
)

// A TaskEdit names a task and its new settings.
type TaskEdit struct {
	TaskPath
	Body task.Edit
}

// An EditRequest applies the same new settings to several tasks.
type EditRequest struct {
	Edit    task.Edit `json:"edit"` // The new settings.
	IDs     IDs       `json:"ids"`  // The tasks to change.
	Matched bool      `json:"matched,omitempty" doc:"True if the IDs come from a list. Finished tasks and tasks of other owners are then skipped without a report."`
	Wait    Duration  `json:"wait,omitempty" doc:"The longest time to wait for the active master. Default: no limit."`
}
