package taskfile

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/task"
)

// Earlier reports whether text refers to tasks that were submitted earlier, outside this file. Such
// a reference has the form "42", "task-0000000042", "key=K" or "name=NAME".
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
				} else if Earlier(name) {
					earlier = append(earlier, name)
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

// A frame is one task on the stack of the depth-first search in checkCycles.
type frame struct {
	task int
	next int // index of the next dependency to visit
}

// checkCycles returns an error if the tasks have a dependency cycle.
func checkCycles(tasks []Task) error {
	const (
		unseen   = iota
		visiting // on the stack
		visited
	)
	state := make([]int, len(tasks))
	for i := range tasks {
		if state[i] != unseen {
			continue
		}
		state[i] = visiting
		for stack := []frame{{task: i}}; len(stack) > 0; {
			at := &stack[len(stack)-1]
			if at.next == len(tasks[at.task].After) {
				state[at.task] = visited
				stack = stack[:len(stack)-1]
				continue
			}
			l := tasks[at.task].After[at.next]
			at.next++
			switch state[l.Task] {
			case unseen:
				state[l.Task] = visiting
				stack = append(stack, frame{task: l.Task})
			case visiting:
				from := slices.IndexFunc(stack, func(s frame) bool { return s.task == l.Task })
				return l.At.errorf("dependency cycle: %s, so none of these tasks could ever start", cycleText(tasks, stack[from:]))
			}
		}
	}
	return nil
}

// cycleText formats a dependency cycle, for example "a after b after a". It lists at most ten
// tasks.
func cycleText(tasks []Task, cycle []frame) string {
	first := tasks[cycle[0].task].Name
	if len(cycle) == 1 {
		return first + " comes after itself"
	}
	var names []string
	for _, s := range cycle[:min(len(cycle), 10)] {
		names = append(names, tasks[s.task].Name)
	}
	if len(cycle) > len(names) {
		names = append(names, "…")
	}
	return strings.Join(append(names, first), " after ")
}
