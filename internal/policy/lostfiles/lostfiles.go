// Package lostfiles defines how an attempt's record shows that some of its files are missing. Such an attempt
// can succeed, so every reader of its files must check the record.
package lostfiles

import (
	"strings"

	"github.com/mwqueue/mw/task"
)

// These texts are part of the record's format. The history keeps them when it shortens a record.
const (
	NotKept    = "files not kept"                            // in Attempt.Error: all files are missing
	Unreadable = "files without read permission are omitted" // in Attempt.Warning
)

// Reason returns why files of the attempt are missing, or "" if the worker has kept all of them.
func Reason(a task.Attempt) string {
	switch {
	case strings.Contains(a.Error, NotKept):
		return a.Error
	case strings.Contains(a.Warning, Unreadable) && len(a.Elements) == 0: // An array only quotes its elements' warnings.
		return a.Warning
	}
	return ""
}
