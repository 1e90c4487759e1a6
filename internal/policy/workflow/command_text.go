package workflow

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// CommandText formats a task's command for display, prefixed with the task's name if it has one. For a
// script, it shows the script's name and arguments instead of the shell wrapper.
func CommandText(s task.Spec) string {
	var text string
	switch {
	case s.Control != "":
		targets := string(s.Task)
		if set, err := records.ParseBulkPayload(s.Payload); err == nil && set.Len() == 1 {
			targets = string(task.Seq(set[0].First).TaskID())
		} else if err == nil {
			targets = fmt.Sprintf("%d tasks", set.Len())
		}
		text = "(" + strings.TrimSpace(s.Control+" "+targets) + ")"
	case s.Workflow != nil:
		text = "(workflow)"
	case s.Handler != "":
		text = strings.TrimSpace("(handler " + s.Handler + ") " + string(s.Payload))
	case len(s.Argv) > 0:
		text = strings.Join(s.Argv, " ")
		if words, ok := ScriptCommand(s.Argv); ok {
			text = strings.Join(words, " ")
			if words[0] == s.Name {
				return text
			}
		}
	default:
		text = s.Shell
	}
	if s.Name != "" {
		text = s.Name + ": " + text
	}
	return text
}

// ScriptMarker is the first line of the shell wrapper with which package jobscript runs a script.
const ScriptMarker = "# mw submit --script\n"

// ScriptCommand returns the name and the arguments of a script in a shell wrapper. ok is false for any other command.
func ScriptCommand(argv []string) (words []string, ok bool) {
	if len(argv) < 4 || argv[1] != "-c" || !strings.HasPrefix(argv[2], ScriptMarker) {
		return nil, false
	}
	return argv[3:], true
}

// RequestText describes a control request with one target, as in "cancel task-0000000042". A request for elements
// stores only their positions, so the text has their count.
func RequestText(s task.Spec) string {
	if u, _, isRange := array.ParseUnit(string(s.Task)); isRange {
		return fmt.Sprintf("%s %d of the elements of %s", s.Control, u.Len(), u.Task.TaskID())
	}
	return fmt.Sprintf("%s %s", s.Control, s.Task)
}
