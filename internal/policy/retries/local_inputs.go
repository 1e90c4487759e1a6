package retries

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"

	"github.com/mwqueue/mw/task"
)

// LocalInputs holds what a client has learned by comparing its local files with the uploads of the tasks to repair.
type LocalInputs struct {
	// CanCompare is true if the client has local files. The repair then submits nothing until Compared is complete.
	CanCompare bool `json:"can_compare,omitempty"`

	// NamesOthers is true if the client's command names further work, to which a choice of the present files may apply.
	NamesOthers bool `json:"names_others,omitempty"`

	// Compared holds the comparisons, by the names under which the repair has asked for them.
	Compared map[string]Comparison `json:"compared,omitempty"`
}

// A Comparison describes how local files differ from their upload.
type Comparison struct {
	Found   bool   `json:"found,omitempty"`   // At least one of the uploaded paths exists on the client's machine.
	Changed string `json:"changed,omitempty"` // The name of a file that differs, if any.

	// Outdates is true if successful work may have received a file that differs. All elements of an array then run again.
	Outdates bool `json:"outdates,omitempty"`

	// Present refers to the upload of the present files, for a request that chooses them.
	Present *task.Inputs `json:"present,omitempty"`

	// Script is the present text of a job script that differs, for a request that chooses it.
	Script task.Stdin `json:"script,omitempty"`

	// NeedsSubmit is the reason why the present job script cannot replace the old text, if any.
	NeedsSubmit string `json:"needs_submit,omitempty"`
}

// UploadName returns the name of a task's [Comparison], or "" if the task has no record of local files. Tasks with the
// same upload share a name, unless their elements have files of their own.
func UploadName(id task.ID, spec task.Spec) string {
	if spec.Uploads == nil || spec.Inputs == nil && len(spec.Uploads.Script) == 0 {
		return ""
	}
	in := cmp.Or(spec.Inputs, &task.Inputs{})
	upload := task.Spec{Uploads: spec.Uploads, Argv: []string{in.Namespace, in.Files, in.ElementFiles}}
	if len(spec.Uploads.Script) > 0 {
		upload.Stdin, upload.Owner = spec.Stdin, spec.Owner
	}
	if in.ElementFiles != "" {
		upload.Name = string(LinkOf(id, spec).FamilyRoot())
	}
	sum := sha256.Sum256(upload.Encode())
	return hex.EncodeToString(sum[:12])
}
