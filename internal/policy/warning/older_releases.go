package warning

import (
	"strings"

	"github.com/mwqueue/mw/task"
)

// Release 1.3.0 and older releases store an attempt's warnings as one string, and drop the list when they archive
// a record. This file is the only reader of that string.

// Those releases search the string for these phrases, so the messages with the matching codes must contain them.
const (
	PreemptedCancelledPhrase = "preempted by a task of another queue, and cancelled because it cannot be requeued" // comes first
	MaskedStdoutPhrase       = "stdout contained the value of a secret, which was replaced with ***"
	InheritedListPhrase      = "list of inherited files"
	UnreadableFilesPhrase    = "files without read permission are omitted"
)

// ListOrText returns the list, unless the writer has stored only the string. That string becomes one warning, because
// its separator also occurs within messages.
func ListOrText(list []task.Warning, text string) []task.Warning {
	if len(list) > 0 || text == "" {
		return list
	}
	return []task.Warning{{Code: Other, Message: text}}
}

// findInText is [Find] for a record without a list.
func findInText(a task.Attempt, code string) (w task.Warning, found bool) {
	switch code {
	case PreemptedCancelled:
		found = strings.HasPrefix(a.Warning, PreemptedCancelledPhrase)
	case MaskedStdout:
		found = strings.Contains(a.Warning, MaskedStdoutPhrase)
	case InheritedListLost:
		found = strings.Contains(a.Error+a.Warning, InheritedListPhrase)
	case UnreadableFiles:
		found = strings.Contains(a.Warning, UnreadableFilesPhrase)
	}
	if !found {
		return task.Warning{}, false
	}
	return task.Warning{Code: code, Message: a.Warning}, true
}
