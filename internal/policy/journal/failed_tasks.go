package journal

import (
	"encoding/json"

	"github.com/mwqueue/mw/task"
)

// scriptDetail is the [Failure].Detail of a script's step.
type scriptDetail struct {
	FailedTasks []task.ID `json:"failed_tasks"`
}

// MaxFailedTasks is the number of tasks that fit into the result of [FailedTasksDetail].
const MaxFailedTasks = 500

// FailedTasksDetail returns the [Failure].Detail of a script's step that has waited for the given unsuccessful tasks.
func FailedTasksDetail(ids []task.ID) string {
	if len(ids) == 0 {
		return ""
	}
	data, _ := json.Marshal(scriptDetail{ids}) // A list of strings always encodes.
	return string(data)
}

// FailedTasks returns the tasks whose failures a failed entry has received.
func (e *Entry) FailedTasks() []task.ID {
	var detail scriptDetail
	switch {
	case !e.Failed:
	case e.Kind == Result:
		return []task.ID{task.ID(e.Name)}
	case e.Command != "":
		_ = json.Unmarshal([]byte(e.Detail), &detail) // Most steps have no detail.
	}
	return detail.FailedTasks
}
