package taskfile

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/task"
)

// Earlier reports whether text refers to tasks that were submitted earlier, outside this file. Such
// a reference has the form "42", "task-0000000042" or "key=K". It also accepts "name=NAME", so that the parser of
// options can refuse that form with its replacements.
func Earlier(text string) bool {
	_, err := task.ParseID(text)
	return err == nil || isSelector(text)
}

// isSelector reports whether text has the form key=K or name=NAME. Such a value may contain commas.
func isSelector(text string) bool {
	kind, value, _ := strings.Cut(text, "=")
	return value != "" && (kind == "key" || kind == "name")
}

// CheckName returns an error if name is not a valid name for a task in a workflow file.
func CheckName(name string) error {
	switch {
	case name == "" || name != strings.TrimSpace(name):
		return fmt.Errorf("invalid task name %q: it is empty, or starts or ends with white space", name)
	case Earlier(name):
		return fmt.Errorf("invalid task name %q: as a dependency, it would refer to a task that was submitted earlier", name)
	case strings.ContainsFunc(name, func(r rune) bool { return r == ',' || !unicode.IsPrint(r) }):
		return fmt.Errorf("invalid task name %q: it contains a comma or an unprintable character", name)
	}
	return nil
}

// resolveDependencies resolves dependencies within the file and checks for cycles. It moves each
// reference to a task in this file from Task.Values to Task.After. References to previously
// submitted tasks stay in Task.Values.
func (r *parser) resolveDependencies(file *File) error {
	index := make(map[string]int, len(file.Tasks))
	names := make([]string, len(file.Tasks))
	for i, t := range file.Tasks {
		index[t.Name], names[i] = i, t.Name
	}
	for i := range file.Tasks {
		t := &file.Tasks[i]
		var values []Value
		for _, v := range t.Values {
			if f, _ := r.field(v.Field); f.Kind != Tasks {
				values = append(values, v)
				continue
			}
			var earlier []string
			for _, name := range splitNames(v.Texts) {
				if before, ok := index[name]; ok {
					t.After = append(t.After, Link{v.Field, before, v.At})
				} else if Earlier(name) || hasParam(name) {
					earlier = append(earlier, name)
				} else if strings.HasPrefix(name, schedulePrefix) {
					return v.At.errorf("%s of %s: only the whole workflow can wait for a schedule, with after at the top level", v.Field, t.Name)
				} else {
					return v.At.errorf("%s of %s: there is no task %.60q in this file%s", v.Field, t.Name, name, r.suggestion(name, names))
				}
			}
			if len(earlier) > 0 {
				v.Texts = earlier
				values = append(values, v)
			}
		}
		t.Values = values
	}
	return checkCycles(file.Tasks)
}

// splitNames splits comma-separated lists of task names.
func splitNames(texts []string) (names []string) {
	for _, text := range texts {
		if isSelector(text) {
			names = append(names, text)
			continue
		}
		for name := range strings.SplitSeq(text, ",") {
			names = append(names, strings.TrimSpace(name))
		}
	}
	return names
}

// checkCycles returns an error if the tasks have a dependency cycle.
func checkCycles(tasks []Task) error {
	const (
		unseen   = iota
		visiting // on the stack
		visited
	)
	state := make([]int, len(tasks))
	var stack []string // the names of the tasks that are being visited
	var visit func(l Link) error
	visit = func(l Link) error {
		t := &tasks[l.Task]
		switch state[l.Task] {
		case visited:
			return nil
		case visiting:
			cycle := stack[slices.Index(stack, t.Name):]
			return l.At.errorf("dependency cycle: %s, so none of these tasks could ever start", cycleText(cycle))
		}
		state[l.Task], stack = visiting, append(stack, t.Name)
		for _, next := range t.After {
			if err := visit(next); err != nil {
				return err
			}
		}
		state[l.Task], stack = visited, stack[:len(stack)-1]
		return nil
	}
	for i := range tasks {
		if err := visit(Link{Task: i}); err != nil {
			return err
		}
	}
	return nil
}

// cycleText formats a dependency cycle, for example "a after b after a". It lists at most ten
// tasks.
func cycleText(cycle []string) string {
	if len(cycle) == 1 {
		return cycle[0] + " comes after itself"
	}
	if len(cycle) > 10 {
		cycle = append(cycle[:10:10], "…")
	}
	return strings.Join(cycle, " after ") + " after " + cycle[0]
}
