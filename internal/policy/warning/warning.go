// Package warning writes and reads the warnings of an attempt. Programs branch on a warning's code. Its message is
// for people, and may be reworded.
package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// These codes are stored, so they never change. The Python package has further codes.
const (
	// Why a command was stopped.
	Disconnected       = "disconnected"
	Preempted          = "preempted"
	PreemptedCancelled = "preempted_cancelled"
	Requeued           = "requeued"
	Shutdown           = "shutdown"

	// How a command ran.
	LeftoverProcesses = "leftover_processes"
	MissingSecret     = "missing_secret"
	OverMemoryRequest = "over_memory_request"

	// MaskedStdout records that a secret was replaced in stdout. A reader that needs the data fails.
	MaskedStdout = "masked_stdout"

	// Data that is missing.
	FilesNotInherited = "files_not_inherited"
	InheritedListLost = "inherited_list_lost"
	NotUploaded       = "not_uploaded"
	OmittedInput      = "omitted_input"
	PartialInput      = "partial_input"
	StreamItem        = "stream_item" // only from workers of 1.6.0
	UnreadableFiles   = "unreadable_files"
	UploadDeferred    = "upload_deferred"

	// Workflows and arrays.
	Condition        = "condition"
	ElementWarnings  = "element_warnings"
	FieldOrder       = "field_order"
	OrderKeyReleased = "order_key_released"
	SingleItem       = "single_item"
	SkippedTeardown  = "skipped_teardown"

	// Child tasks and durable functions.
	FailedCompensation = "failed_compensation"

	// Other is the code of a warning whose writer gave no valid code.
	Other = "other"
)

// New returns a warning with a formatted message.
func New(code, format string, args ...any) task.Warning {
	return task.Warning{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Add appends warnings to a record, except for duplicates and warnings without a message. It is the only writer
// of the record's list and of its string.
func Add(a *task.Attempt, warnings ...task.Warning) {
	for _, w := range warnings {
		if all := Of(*a); w.Message != "" && !slices.Contains(all, w) {
			a.Warnings = append(slices.Clip(all), w) // Copies of the record may share the list.
			a.Warning = Text(a.Warnings)
		}
	}
}

// Clear removes all warnings from a record.
func Clear(a *task.Attempt) { a.Warnings, a.Warning = nil, "" }

// Of returns the warnings of a record. The caller must not modify them.
func Of(a task.Attempt) []task.Warning { return ListOrText(a.Warnings, a.Warning) }

// Find returns the first warning of a record that has the code.
func Find(a task.Attempt, code string) (task.Warning, bool) {
	if len(a.Warnings) == 0 {
		return findInText(a, code)
	}
	i := slices.IndexFunc(a.Warnings, func(w task.Warning) bool { return w.Code == code })
	if i < 0 {
		return task.Warning{}, false
	}
	return a.Warnings[i], true
}

// Has reports whether a record has a warning with the code.
func Has(a task.Attempt, code string) bool {
	_, found := Find(a, code)
	return found
}

// Text joins the messages of warnings. A code stands for a message that the history has dropped.
func Text(warnings []task.Warning) string {
	messages := make([]string, len(warnings))
	for i, w := range warnings {
		messages[i] = cmp.Or(w.Message, w.Code)
	}
	return strings.Join(messages, "; ")
}

// These limits apply to the warnings that a task or a remote worker reports.
const (
	maxReported = 8
	maxCode     = 32   // bytes
	maxMessage  = 1000 // characters
)

// Reported validates and shortens the warnings that another process has sent. The mask function removes secrets.
func Reported(warnings []task.Warning, mask func(string) string) (valid []task.Warning) {
	isForeign := func(r rune) bool { return r != '_' && (r < 'a' || r > 'z') && (r < '0' || r > '9') }
	for _, w := range warnings[:min(len(warnings), maxReported)] {
		if w.Code == "" || len(w.Code) > maxCode || strings.ContainsFunc(w.Code, isForeign) {
			w.Code = Other
		}
		valid = append(valid, New(w.Code, "%.*s", maxMessage, mask(w.Message)))
	}
	return valid
}

// Kinds is the set of the kinds of warnings that were seen. A warning's kind is its code, or its message if the
// code is [Other].
type Kinds map[task.Warning]bool

// AddNew adds the kinds of the warnings, and returns the warnings whose kinds were not in the set before the call.
func (k Kinds) AddNew(warnings []task.Warning) (added []task.Warning) {
	added = slices.DeleteFunc(slices.Clone(warnings), func(w task.Warning) bool { return k[kindOf(w)] })
	for _, w := range added {
		k[kindOf(w)] = true
	}
	return added
}

func kindOf(w task.Warning) task.Warning {
	if w.Code != Other {
		w.Message = ""
	}
	return w
}
