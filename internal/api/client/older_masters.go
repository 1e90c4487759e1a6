package client

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// withoutDirIDs returns copies of the specs without [task.Spec].DirID. The retry result is true if err is
// a master's rejection of that field, which release 1.1.0 does not know. The field only enables a warning.
func withoutDirIDs(err error, specs ...task.Spec) (plain []task.Spec, retry bool) {
	if err == nil || !strings.Contains(err.Error(), `unknown field "dir_id"`) {
		return nil, false
	}
	remove := func(s *task.Spec) { retry, s.DirID = retry || s.DirID != "", "" }
	for _, spec := range specs {
		if remove(&spec); spec.Workflow != nil {
			spec.Workflow = new(*spec.Workflow)
			spec.Workflow.Plan = slices.Clone(spec.Workflow.Plan)
			for i := range spec.Workflow.Plan {
				remove(&spec.Workflow.Plan[i].Spec)
			}
		}
		plain = append(plain, spec)
	}
	return plain, retry
}
