package option

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

func parseLabels(p *parser, value any) error {
	p.spec.Labels = value.(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(p.spec.Labels)) {
		if err := task.CheckLabel(name, p.spec.Labels[name]); err != nil {
			return p.named(err)
		}
	}
	return nil
}

// parseQueue stores the default queue as "", so that naming it does not change the key digest.
func parseQueue(p *parser, value any) error {
	name := value.(string)
	if name != task.DefaultQueue {
		p.spec.Queue = name
	}
	return p.named(task.CheckQueue(name))
}

func parsePriority(p *parser, value any) error {
	return storeInRange(p, value.(int), -task.MaxPriority, task.MaxPriority)
}

func parseRetries(p *parser, value any) error {
	return storeInRange(p, value.(int), 0, task.MaxRetries)
}

func storeInRange(p *parser, n, least, most int) error {
	if n < least || n > most {
		return p.errorf("--%s is %d, must be from %d to %d", p.option.Name, n, least, most)
	}
	p.store(n)
	return nil
}

func parseGrace(p *parser, value any) error {
	if value.(time.Duration) > task.MaxGrace {
		return p.errorf("--grace is %s, must be from 0 to %s", value, task.MaxGrace)
	}
	p.store(value)
	return nil
}

func parseKeyFor(p *parser, value any) error {
	p.store(value)
	p.spec.Unique = p.spec.KeyFor == 0
	return nil
}

func parseUnique(p *parser, value any) error {
	p.spec.Key, p.spec.Unique = value.(string), true
	return nil
}

func parseDebounce(p *parser, value any) error {
	p.spec.Delay = task.Duration(value.(time.Duration))
	p.spec.Debounce = &task.Debounce{Replace: true}
	return parseSuccessor(p, true)
}

func parseMaxDelay(p *parser, value any) error {
	most := task.Duration(value.(time.Duration))
	switch {
	case !p.has("debounce"):
		return p.errorf("--max-delay requires --debounce")
	case most == 0 || most < p.spec.Delay:
		return p.errorf("--max-delay is %s, must be positive and at least as long as --debounce", value)
	}
	p.spec.Debounce.MaxDelay = most
	return nil
}

func parseSuccessor(p *parser, value any) error {
	switch {
	case !value.(bool):
	case !p.spec.Unique:
		return p.errorf("--debounce and --successor require --unique")
	case p.spec.Debounce == nil:
		p.spec.Debounce = &task.Debounce{}
	}
	return nil
}

func parseDelay(p *parser, value any) error {
	if !p.has("debounce") { // A delay of 0 must not replace the debounce period.
		p.store(value)
	}
	return nil
}

func parseConstraint(p *parser, value any) error {
	p.spec.Constraint = value.(string)
	return p.named(notation.CheckConstraint(p.spec.Constraint))
}

func parseSignal(p *parser, value any) error {
	if value == "" {
		return nil
	}
	signal, err := task.ParseSignal(value.(string))
	p.spec.Signal = &signal
	return p.named(err)
}

func parseBackoff(p *parser, value any) error {
	if value == "" {
		return nil
	}
	first, most, ok := notation.ParseRange(value.(string))
	if !ok || first < time.Millisecond {
		return p.errorf("--backoff: got %.40q, want a range such as 1s..10m or a duration such as 30s", value)
	}
	p.spec.Backoff = task.Backoff{First: task.Duration(first), Most: task.Duration(most)}
	return nil
}

// parseExitCodes only splits the list. [task.Spec.Validate] checks the items.
func parseExitCodes(p *parser, value any) error {
	if value != "" {
		p.store(strings.Split(strings.ReplaceAll(value.(string), " ", ""), ","))
	}
	return nil
}

func parseWebhook(p *parser, value any) error {
	p.spec.Webhook = value.(string)
	_, err := records.WebhookHostOf(p.spec.Webhook)
	return p.named(err)
}

func parseDir(p *parser, value any) error {
	p.spec.Dir = cmp.Or(value.(string), p.Command.Dir)
	return nil
}

func parseSecrets(p *parser, value any) error {
	p.store(value)
	for _, variable := range slices.Sorted(maps.Keys(p.spec.Secrets)) {
		if _, ok := p.spec.Env[variable]; ok {
			return p.errorf("--env and --secret both set the variable %s; remove one of them", variable)
		}
	}
	return nil
}

func parseOptionalSecrets(p *parser, value any) error {
	optional, all := value.(map[string]string), make(map[string]string)
	maps.Copy(all, p.spec.Secrets)
	p.spec.OptionalSecrets = slices.Sorted(maps.Keys(optional))
	for _, variable := range p.spec.OptionalSecrets {
		if _, isRequired := all[variable]; isRequired {
			return p.errorf("--secret and --optional-secret both set the variable %s; remove one of them", variable)
		}
		all[variable] = optional[variable]
	}
	p.spec.Secrets = all
	return nil
}

// parseShell sets the shell of a command line. For other tasks, the shell applies only to hooks.
func parseShell(p *parser, value any) error {
	if p.spec.Shell != "" && !p.has("handler") {
		p.store(value)
	}
	return nil
}

func parseInheritFiles(p *parser, value any) error {
	if value.(bool) {
		p.spec.Inputs = &task.Inputs{Inherit: true}
	}
	return nil
}

func parseHook(p *parser, value any) error {
	hook := &task.Spec{Shell: value.(string), Version: p.spec.Version}
	if err := hook.Validate(); err != nil {
		return p.named(err)
	}
	if hook.Version >= 2 { // [workflow.PrepareVersion2] completes the hook.
		p.store(hook)
		return nil
	}
	hook.Interpreter, hook.Secrets = valueOf[string](p.Input, "shell"), secret.ForHook(p.spec.Secrets, hook.Shell)
	if workflow.IsRelative(hook.Shell) && !strings.Contains(p.spec.Dir, "{") { // The program cannot be in a scratch directory.
		hook.Dir = p.spec.Dir
	}
	p.store(hook)
	return nil
}

// parseOrderKey rejects an empty key, with which an unset shell variable would silently disable the order.
func parseOrderKey(p *parser, value any) error {
	if value == "" {
		return p.errorf("--order-key is empty: give a key, or omit the option")
	}
	p.store(value)
	return nil
}

func parseUndoes(p *parser, value any) error {
	if steps := value.([]string); len(steps) > 0 {
		p.spec.Undoes = steps
	} else if p.spec.Finally {
		p.spec.Teardown = &task.Teardown{UndoesNothing: true}
	}
	return nil
}
