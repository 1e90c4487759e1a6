package submitcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// This file compares the file of --script with the text in its task, for a repair.

// isLastingFile reports whether a path names a regular file, and names the same file for a later process.
func isLastingFile(path string) bool {
	if path == fromStdin || path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/") {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// compareScript adds the comparison of the task's script to x.result.
func (x *comparer) compareScript(ctx context.Context) {
	dir, name := string(x.spec.Uploads.Dir), string(x.spec.Uploads.Script)
	path := name
	if !filepath.IsAbs(path) {
		path = dir + string(filepath.Separator) + name // Join would resolve ".." without following symbolic links.
	}
	old, err := jobscript.Read(name, x.spec.Stdin)
	if err != nil || !isLastingFile(path) { // The text is hidden from this caller, or the file is gone.
		return
	}
	x.result.Found = true
	present, err := loadScript(path)
	if err == nil && bytes.Equal(present.Text, x.spec.Stdin) {
		return
	}
	lacksInputs := x.result.Changed != "" && x.result.Present == nil
	switch variable := newVariable(old, present); {
	case err != nil:
		x.result.NeedsSubmit = fmt.Sprintf("it cannot be used: %v", err)
	case !present.StartsLike(old, jobscript.Caller{Dir: dir}):
		x.result.NeedsSubmit = "it needs another interpreter or other flags"
	case variable != "":
		x.result.NeedsSubmit = "it newly uses the variable " + variable
	case x.choosesPresent(ctx) && !lacksInputs:
		x.result.Script = present.Text
	}
	if x.result.NeedsSubmit != "" {
		x.result.Changed = name
	}
	x.result.Changed = cmp.Or(x.result.Changed, name)
	x.result.Outdates = x.result.Outdates || x.elements.ID == "" || !x.isSelectedArray(ctx)
}

func loadScript(path string) (jobscript.Script, error) {
	f, err := os.Open(path)
	if err != nil {
		return jobscript.Script{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, task.MaxStdin+1))
	switch {
	case err != nil:
		return jobscript.Script{}, err
	case len(text) > task.MaxStdin:
		return jobscript.Script{}, fmt.Errorf("the limit is %d KiB", task.MaxStdin>>10)
	}
	return jobscript.Read(path, text)
}

// newVariable returns a variable that only the present script mentions, and that a submit might send with it, or "".
func newVariable(old, present jobscript.Script) string {
	environ := append(os.Environ(), records.GNUSequenceVariable+"=", records.GNUSlotVariable+"=")
	before, after := mentionedVariables(string(old.Text), environ), mentionedVariables(string(present.Text), environ)
	added := selectEnv(environ, nil, func(name string) bool { return after[name] && !before[name] && name != "PATH" })
	if len(added) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Keys(added)))
}
