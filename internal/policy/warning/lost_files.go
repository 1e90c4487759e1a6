package warning

import (
	"cmp"
	"strings"

	"github.com/mwqueue/mw/task"
)

// FilesNotKept in an attempt's error means that some or all of its files are missing. The text is part of the record's format, and
// the history keeps it.
const FilesNotKept = "files not kept"

// LostFiles returns why files of the attempt are missing, or "" if the worker has kept all of them. Every reader of
// an attempt's files must call it: a failed attempt can lack files, and so can a success on a worker of release 1.6.0.
func LostFiles(a task.Attempt) string {
	if strings.Contains(a.Error, FilesNotKept) {
		return a.Error
	}
	w, found := Find(a, UnreadableFiles)
	if !found || len(a.Elements) > 0 { // An array only quotes its elements' warnings.
		return ""
	}
	return cmp.Or(w.Message, UnreadableFilesPhrase)
}
