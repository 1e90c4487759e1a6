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
	_ = a.runAs().Do(func() error { // If this fails, the command could not start either.
		if text := dirid.Warning(a.spec.Dir, a.spec.DirID); text != "" {
			r.Warning = strings.TrimPrefix(r.Warning+"; "+text, "; ")
		}
		return nil
	})
}
