package placement

import (
	"fmt"

	"github.com/mwqueue/mw/task"
)

// MaxUnserved is the number of [Unserved] groups that a master names. It adds one group for all others, whose queue and
// handler are both "other".
const MaxUnserved = 100

// Unserved describes the waiting tasks of one queue and handler that no live worker can run. The master finds them,
// and its metrics, "mw status" and "mw doctor" report them.
type Unserved struct {
	Queue   string  `json:"queue"`
	Handler string  `json:"handler,omitempty"` // empty for commands
	Count   int     `json:"count"`             // tasks and array elements
	First   task.ID `json:"first"`             // the oldest task
}

// Warning returns one line for an operator.
func (u Unserved) Warning() string {
	tasks := fmt.Sprintf("%d waiting tasks", u.Count)
	if u.Count == 1 {
		tasks = "1 waiting task"
	}
	if u.Handler != "" {
		tasks += fmt.Sprintf(" with handler %q", u.Handler)
	}
	return fmt.Sprintf(`no live worker can run %s in queue %s; "mw explain %s" shows the reason`,
		tasks, u.Queue, u.First.Short())
}
