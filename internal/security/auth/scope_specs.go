package auth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// Permits returns an error unless a user token with this scope may create the task, including its hooks and
// its planned steps.
func (s Scope) Permits(spec task.Spec) error {
	if s.IsZero() {
		return nil
	}
	if w := spec.Workflow; w != nil { // A workflow itself runs nowhere.
		for _, step := range w.Plan {
			if err := s.Permits(step.Spec.WithParams(w.Params)); err != nil {
				return fmt.Errorf("step %.80s: %w", step.Name, err)
			}
		}
	} else if err := cmp.Or(s.permitsProgram(spec), s.PermitsQueue(spec.QueueName())); err != nil {
		return err
	}
	for _, given := range []*task.Spec{spec.OnSuccess, spec.OnFailure} {
		if given == nil {
			continue
		}
		hook := *given
		hook.Queue = cmp.Or(hook.Queue, spec.Queue)
		if err := s.Permits(hook); err != nil {
			return fmt.Errorf("hook: %w", err)
		}
	}
	return nil
}

// PermitsQueue returns an error unless the scope includes the queue.
func (s Scope) PermitsQueue(name string) error {
	if len(s.Queues) == 0 || slices.Contains(s.Queues, name) {
		return nil
	}
	return fmt.Errorf("the token is restricted to the queues %s, so it cannot use the queue %.80s", strings.Join(s.Queues, ", "), name)
}

// permitsProgram checks what a task runs. A handler can be a program, so a token that is restricted to handlers
// must not control that program's surroundings either: BASH_ENV or an image would run any code.
func (s Scope) permitsProgram(spec task.Spec) error {
	if len(s.Handlers) == 0 {
		return nil
	}
	variables := slices.DeleteFunc(slices.Sorted(maps.Keys(spec.Env)), isLibraryVariable)
	for variable, name := range spec.Secrets {
		if variable != name {
			variables = append(variables, variable)
		}
	}
	var action string
	switch in := cmp.Or(spec.Inputs, &task.Inputs{}); {
	case spec.Handler == "" || spec.Shell != "" || len(spec.Argv) > 0:
		action = "run commands"
	case !slices.Contains(s.Handlers, spec.Handler):
		action = fmt.Sprintf("use the handler %.80s", spec.Handler)
	case len(variables) > 0:
		action = fmt.Sprintf("set the environment variable %.80s; pass the value as an argument", variables[0])
	case spec.Dir+spec.Image+spec.Interpreter+spec.PathPrefix+spec.AttachKey+spec.EncryptedEnv != "" || spec.Nodes > 0:
		action = "choose a directory, an image, a shell, a PATH or nodes"
	case in.Files+in.ElementFiles != "" || in.Inherit:
		action = "send input files"
	default:
		return nil
	}
	return fmt.Errorf("the token is restricted to the handlers %s, so it cannot %s", strings.Join(s.Handlers, ", "), action)
}

// isLibraryVariable reports whether mw or its client libraries add a variable to the specs of handlers.
func isLibraryVariable(name string) bool {
	return name == "TRACEPARENT" || name == "TRACESTATE" || name == "MW_PYTHON_FAN_OUT" || strings.HasPrefix(name, "MW_ENDED_")
}
