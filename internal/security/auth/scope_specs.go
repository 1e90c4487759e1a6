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
	} else if err := cmp.Or(s.permitsProgram(spec), s.checkConfinement(spec), s.PermitsQueue(spec.QueueName())); err != nil {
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
	if c := s.confinement; c != nil && len(c.Queues) > 0 && !slices.Contains(c.Queues, name) {
		return confined(fmt.Sprintf("use the queue %.80s", name))
	}
	if len(s.Queues) == 0 || slices.Contains(s.Queues, name) {
		return nil
	}
	return fmt.Errorf("the token is restricted to the queues %s, so it cannot use the queue %.80s", strings.Join(s.Queues, ", "), name)
}

func (s Scope) permitsProgram(spec task.Spec) error {
	if action := beyondHandlers(spec, s.Handlers); action != "" && len(s.Handlers) > 0 {
		return fmt.Errorf("the token is restricted to the handlers %s, so it cannot %s", strings.Join(s.Handlers, ", "), action)
	}
	return nil
}

func (s Scope) checkConfinement(spec task.Spec) error {
	if s.confinement == nil {
		return nil
	}
	if action := beyondHandlers(spec, s.confinement.Handlers); action != "" {
		return confined(action)
	}
	for _, name := range spec.Secrets {
		if !slices.Contains(s.confinement.Secrets, name) {
			return confined(fmt.Sprintf("pass on the secret %.80s, which it does not have", name))
		}
	}
	return nil
}

func confined(action string) error {
	return fmt.Errorf("the token of this task's worker has a scope, so the task cannot %s; submit with a user token", action)
}

// beyondHandlers describes what a task does besides calling one of the handlers, or returns "". An empty list
// stands for all handlers. A handler can be a program, so its surroundings count too: BASH_ENV or an image would
// run any code.
func beyondHandlers(spec task.Spec, handlers []string) (action string) {
	variables := slices.DeleteFunc(slices.Sorted(maps.Keys(spec.Env)), isLibraryVariable)
	for variable, name := range spec.Secrets {
		if variable != name {
			variables = append(variables, variable)
		}
	}
	switch in := cmp.Or(spec.Inputs, &task.Inputs{}); {
	case spec.Handler == "" || spec.Shell != "" || len(spec.Argv) > 0:
		action = "run commands"
	case len(handlers) > 0 && !slices.Contains(handlers, spec.Handler):
		action = fmt.Sprintf("use the handler %.80s", spec.Handler)
	case len(variables) > 0:
		action = fmt.Sprintf("set the environment variable %.80s; pass the value as an argument", variables[0])
	case spec.Dir+spec.Image+spec.Interpreter+spec.PathPrefix+spec.AttachKey+spec.EncryptedEnv != "" || spec.Nodes > 0:
		action = "choose a directory, an image, a shell, a PATH or nodes"
	case in.Files+in.ElementFiles != "" || in.Inherit:
		action = "send input files"
	}
	return action
}

// isLibraryVariable reports whether mw or its client libraries add a variable to the specs of handlers.
func isLibraryVariable(name string) bool {
	switch name {
	case "TRACEPARENT", "TRACESTATE", "MW_PYTHON_FAN_OUT", "MW_PYTHON_SOFT_TIMEOUT":
		return true
	}
	return strings.HasPrefix(name, "MW_ENDED_")
}
