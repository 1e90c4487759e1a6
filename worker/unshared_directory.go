package worker

import (
	"strings"

	"github.com/mwqueue/mw/internal/sys/dirid"
	"github.com/mwqueue/mw/task"
)

// warnIfUnshared adds a warning to the record if the attempt's working directory is not the submitter's.
func (a *attempt) warnIfUnshared(r *task.Attempt) {
	if a.spec.DirID == "" || a.spec.Dir == "" {
		return
	}
	text := ""
	_ = a.runAs().Do(func() error { // If this fails, the command could not start either.
		text = dirid.Warning(a.spec.Dir, a.spec.DirID)
		return nil
	})
	if text == "" {
		return
	}
	if _, err := statAsUser(a.runAs(), a.spec.Dir); err != nil && r.Declined { // Nothing ran there.
		return
	}
	r.Warning = strings.TrimPrefix(r.Warning+"; "+text, "; ")
}
