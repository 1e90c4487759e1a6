package placement

import (
	"strconv"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// DisplayID returns the ID by which users refer to the work of an assignment. The name of an array's assignment has
// positions, which DisplayID replaces with element numbers, as in "task-0000000042.7" and "task-0000000042.8-11".
// If the array's shape is nil, it returns the array's ID.
func DisplayID(assignment task.ID, shape *task.Array) task.ID {
	u, _, isRange := array.ParseUnit(string(assignment))
	if !isRange {
		return assignment
	}
	id := u.Task.TaskID()
	if shape == nil {
		return id
	}
	numbers := strconv.Itoa(shape.Number(u.First))
	if u.Last > u.First {
		numbers += "-" + strconv.Itoa(shape.Number(u.Last))
	}
	return id + "." + task.ID(numbers)
}
