package unversioned

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

func checkStepHooks(s task.Spec, params map[string]string, defaults workflow.HookDefaults) error {
	hasOtherShell := s.Interpreter != "" && !slices.Contains([]string{"sh", "dash", "bash"}, path.Base(s.Interpreter))
	for _, hook := range []*task.Spec{s.OnSuccess, s.OnFailure} {
		if hook == nil {
			continue
		}
		if hasOtherShell && hook.Shell != "" && !strings.HasPrefix(hook.Shell, "#!") {
			return fmt.Errorf("a hook runs in bash, and not in %.60s: start the hook with a #! line", s.Interpreter)
		}
		if err := checkHook(*hook, params, workflow.HookDefaults{Dir: s.Dir, Queue: s.Queue}, defaults); err != nil {
			return err
		}
	}
	return nil
}

func checkWorkflowHooks(spec task.Spec, defaults workflow.HookDefaults, here string) error {
	if spec.OnSuccess == nil && spec.OnFailure == nil {
		return nil
	}
	old := workflow.PrepareHooks(spec)
	for _, hook := range []*task.Spec{old.OnSuccess, old.OnFailure} {
		if hook == nil {
			continue
		}
		for _, variable := range slices.Sorted(maps.Keys(hook.Secrets)) {
			if spec.Secrets[variable] == "" {
				return fmt.Errorf("the workflow's hook does not receive the secret of a step: list %.60s under the top-level field secret", variable)
			}
		}
		if err := checkHook(*hook, spec.Workflow.Params, workflow.HookDefaults{Dir: cmp.Or(here, hook.Dir), Queue: old.Queue}, defaults); err != nil {
			return err
		}
	}
	return checkAlertSecrets(spec)
}

// checkAlertSecrets finds a secret whose absence fails the steps, and stops the alert about them only in version 2.
func checkAlertSecrets(spec task.Spec) error {
	if spec.OnFailure == nil {
		return nil
	}
	for _, variable := range slices.Sorted(maps.Keys(spec.Secrets)) {
		if !slices.Contains(spec.OptionalSecrets, variable) && !mentions(spec.OnFailure.Shell, variable) {
			return fmt.Errorf("the on-failure hook does not run if the secret of %.60s is missing: give the secret only to the steps, or list it under optional-secret", variable)
		}
	}
	return nil
}

// checkHook compares the settings that a hook takes from the steps in version 1 with the defaults.
func checkHook(hook task.Spec, params map[string]string, old, defaults workflow.HookDefaults) error {
	switch {
	case old.Queue != defaults.Queue:
		const format = "a hook runs in the queue %s, and not in its step's queue %s: set queue under defaults"
		return fmt.Errorf(format, cmp.Or(defaults.Queue, task.DefaultQueue), cmp.Or(old.Queue, task.DefaultQueue))
	case old.Dir != defaults.Dir && mayUseDirectory(hook):
		return errors.New("a hook does not run in the directory of a step: set here or dir under defaults")
	}
	return cmp.Or(checkParams(hook.Shell, params), checkScheduledTime(hook))
}

// mayUseDirectory reports whether a hook may depend on its working directory. A plain notification does not.
func mayUseDirectory(hook task.Spec) bool {
	if hook.Handler != "" {
		return false
	}
	o, ok := outline(hook)
	namesFile := slices.ContainsFunc(o.Files, isRelative) || strings.Contains(hook.Shell, " @") || strings.Contains(hook.Shell, "=@") // as in curl -d @FILE
	return !ok || namesFile || !runsOnly(o, append([]string{"curl"}, filelessPrograms...))
}
