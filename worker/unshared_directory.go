package worker

import (
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// warnIfUnshared adds a warning to the record if the attempt's working directory is not the submitter's.
func (a *attempt) warnIfUnshared(r *task.Attempt) {
	if a.spec.DirID == "" || a.spec.Dir == "" {
		return
	}
	text := ""
	_ = a.runAs().Do(func() error { // If this fails, the command could not start either.
		text = filetree.OtherDirWarning(a.spec.Dir, a.spec.DirID)
		return nil
	})
	if text == "" {
		return
	}
	if _, err := statAsUser(a.runAs(), a.spec.Dir); err != nil && r.Declined { // Nothing ran there.
		return
	}
	warning.Add(r, task.Warning{Code: warning.UnsharedDirectory, Message: text})
}
