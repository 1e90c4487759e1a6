package api

import (
	"fmt"
	"regexp"

	"github.com/mwqueue/mw/task"
)

// Lineage holds the fields with which a running task submits a child.
type Lineage struct {
	Parent string `json:"parent,omitempty" doc:"The task or array element that submits this task, such as task-0000000042 or task-0000000042.7. It is stored only if the task belongs to the caller."`
	Depth  int    `json:"depth,omitempty" doc:"The parent's depth plus 1. Values over 16 count as 16."`
}

var parentPattern = regexp.MustCompile(`^task-\d{10,19}(\.\d{1,19})?$`)

func (l Lineage) readLineage(spec *task.Spec) error {
	if l != (Lineage{}) && (l.Depth < 1 || !parentPattern.MatchString(l.Parent)) {
		return fmt.Errorf("parent is %.40q and depth is %d, want an ID such as task-0000000042 and a depth of at least 1", l.Parent, l.Depth)
	}
	spec.Parent, spec.Depth = task.ID(l.Parent), min(l.Depth, task.MaxDepth)
	return nil
}
