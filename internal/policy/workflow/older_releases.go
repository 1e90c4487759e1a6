package workflow

import (
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// KeyForms returns the specs that earlier versions may have built from the same input, the most likely first. The
// digests of their idempotency keys must stay valid. The result is empty if no difference can apply.
func KeyForms(spec task.Spec) []task.Spec {
	if spec.Version >= 2 {
		return nil
	}
	forms, released := commandForms(spec), gnuForms(spec)
	if unbound, differs := withoutNumberArgument(spec); differs {
		released = append(released, unbound)
	}
	if len(released) == 0 {
		return forms
	}
	if len(forms) == 0 {
		forms = append(forms, spec)
	}
	for _, form := range released {
		if len(spec.Requires) > 0 {
			form.Requires = requiresOf(form, spec)
		}
		forms = append(append(forms, form), commandForms(form)...)
	}
	return forms
}

// gnuForms returns the forms of version 1.2.0, in which "mw each --gnu" neither requests GNU parallel's variables
// nor chooses the caller's shell. A spec does not record whether the shell "sh" was implied, so it has both forms.
func gnuForms(spec task.Spec) []task.Spec {
	if value, isSet := spec.Env[records.GNUSequenceVariable]; !isSet || value != "" {
		return nil
	}
	spec.Env = maps.Clone(spec.Env)
	delete(spec.Env, records.GNUSequenceVariable)
	delete(spec.Env, records.GNUSlotVariable)
	plain := withoutImpliedShell(&spec)
	plain.OnSuccess, plain.OnFailure = withoutImpliedShell(spec.OnSuccess), withoutImpliedShell(spec.OnFailure)
	return []task.Spec{*plain, spec}
}

// withoutImpliedShell returns a copy of a spec that lacks the caller's shell. It returns nil for nil.
func withoutImpliedShell(spec *task.Spec) *task.Spec {
	if spec == nil {
		return nil
	}
	form := *spec
	if form.Interpreter == "sh" || form.Env[records.ImpliedShellVariable] != "" {
		form.Interpreter, form.Env = "", maps.Clone(form.Env)
		delete(form.Env, records.ImpliedShellVariable)
	}
	return &form
}

// withoutNumberArgument returns the form of version 1.2.0, which passes no argument to the script of an "array".
func withoutNumberArgument(spec task.Spec) (form task.Spec, differs bool) {
	unbind := func(s *task.Spec) {
		if s.Array != nil && len(s.Array.Values) == 0 && strings.Contains(s.Shell, BindItem) {
			s.Shell, differs = strings.Replace(s.Shell, BindItem, "", 1), true
		}
	}
	unbind(&spec)
	if spec.Workflow != nil {
		w := *spec.Workflow
		spec.Workflow, w.Plan = &w, slices.Clone(w.Plan)
		for i := range w.Plan {
			unbind(&w.Plan[i].Spec)
		}
	}
	return spec, differs
}

// commandForms returns the forms of version 1.1.0, which ignores #! lines, gives hooks fewer settings and appends no
// item to a step's command.
func commandForms(spec task.Spec) []task.Spec {
	forms := scriptAndHookForms(spec)
	if len(forms) == 0 {
		if others := itemForms(spec); len(others) > 0 {
			return append([]task.Spec{spec}, others...)
		}
	}
	for _, form := range forms {
		forms = append(forms, itemForms(form)...)
	}
	return forms
}

// maxItemSteps limits the steps whose combinations itemForms returns. Further steps count as one with the last.
const maxItemSteps = 4

// itemForms returns the forms in which steps with "each-from" lack their final {}. A spec does not record whether
// the {} was typed or appended, so a workflow has a form for each combination.
func itemForms(spec task.Spec) (forms []task.Spec) {
	if spec.Workflow == nil {
		if spec.Step != "" && spec.AwaitsItems() && TrimItem(&spec) {
			forms = append(forms, spec)
		}
		return forms
	}
	var steps []int
	for i, step := range spec.Workflow.Plan {
		if slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Each == task.EachItem }) && TrimItem(&step.Spec) {
			steps = append(steps, i)
		}
	}
	for chosen := 1; chosen < 1<<min(len(steps), maxItemSteps); chosen++ {
		form, w := spec, *spec.Workflow
		form.Workflow, w.Plan = &w, slices.Clone(w.Plan)
		for bit, i := range steps {
			if chosen&(1<<min(bit, maxItemSteps-1)) != 0 {
				TrimItem(&w.Plan[i].Spec)
			}
		}
		forms = append(forms, form)
	}
	return forms
}

// TrimItem removes a command's last argument if that is its only placeholder for the item, and reports whether it did.
func TrimItem(s *task.Spec) bool {
	if s.Version >= 2 {
		return false
	}
	if last := len(s.Argv) - 1; last > 0 && s.Argv[last] == "{}" && !slices.ContainsFunc(s.Argv[:last], wholeItem().MatchString) {
		s.Argv = s.Argv[:last]
		return true
	}
	line := strings.TrimRight(s.Shell, " \t\r\n")
	if command, ok := strings.CutSuffix(line, " {}"); ok && !wholeItem().MatchString(command) {
		s.Shell = command + s.Shell[len(line):]
		return true
	}
	return false
}

func scriptAndHookForms(spec task.Spec) (forms []task.Spec) {
	if !mayDiffer(&spec) {
		return nil
	}
	for _, dropped := range []hookSecrets{workflowSecrets, noSecrets, allSecrets} {
		form := keyForm(spec, spec.Step != "", dropped)
		if len(spec.Requires) > 0 {
			form.Requires = requiresOf(form, spec)
		}
		forms = append(forms, form)
	}
	return forms
}

// requiresOf returns the capabilities of a spec's form. If the caller has derived the spec's capabilities from
// its fields, they are derived again.
func requiresOf(form, spec task.Spec) []string {
	given := spec.Requires
	if !slices.Equal(given, spec.WithRequires().Requires) {
		return given
	}
	spec.Requires = nil
	derived := spec.WithRequires().Requires
	form.Requires = slices.DeleteFunc(slices.Clone(given), func(word string) bool { return slices.Contains(derived, word) })
	return form.WithRequires().Requires
}

// hookSecrets selects the hooks whose secrets count as inherited. A spec does not record which secrets were given.
type hookSecrets int

const (
	noSecrets hookSecrets = iota
	workflowSecrets
	allSecrets
)

func mayDiffer(s *task.Spec) bool {
	if s.Workflow != nil && slices.ContainsFunc(s.Workflow.Plan, func(step task.Step) bool { return mayDiffer(&step.Spec) }) {
		return true
	}
	hasSettings := func(hook *task.Spec) bool { return hook != nil && (hook.Dir != "" || len(hook.Secrets) > 0) }
	return hasSettings(s.OnSuccess) || hasSettings(s.OnFailure) || strings.Contains(notedCode(s), noteStart)
}

func keyForm(spec task.Spec, isStep bool, dropped hookSecrets) task.Spec {
	sources, dropsSecrets := []task.Step{{Spec: spec}}, isStep && dropped == allSecrets
	if spec.Workflow != nil {
		w := *spec.Workflow
		w.Plan = slices.Clone(w.Plan)
		for i := range w.Plan {
			w.Plan[i].Spec = keyForm(w.Plan[i].Spec, true, dropped)
		}
		spec.Workflow, sources, dropsSecrets = &w, w.Plan, dropped != noSecrets
	}
	for _, hook := range []**task.Spec{&spec.OnSuccess, &spec.OnFailure} {
		if *hook != nil && (*hook).Shell != "" && (isStep || spec.Workflow != nil || IsRelative((*hook).Shell)) {
			*hook = withoutInherited(**hook, sources, dropsSecrets)
		}
	}
	return AsWritten(spec)
}

// IsRelative reports whether a command line starts with a relative path.
func IsRelative(line string) bool {
	return strings.HasPrefix(line, "./") || strings.HasPrefix(line, "../")
}

func withoutInherited(hook task.Spec, sources []task.Step, dropsSecrets bool) *task.Spec {
	hook.Secrets = maps.Clone(hook.Secrets)
	for i := range sources {
		source := &sources[i].Spec
		if hook.Dir == source.Dir {
			hook.Dir = ""
		}
		maps.DeleteFunc(hook.Secrets, func(variable, name string) bool { return dropsSecrets && source.Secrets[variable] == name })
	}
	return &hook
}

const noteStart = " #mw:shell="

// RunNote returns a shell comment with the parts of a "run" field that option.ApplyScript overwrites.
func RunNote(written *task.Spec) string {
	if strings.Contains(written.Shell, "\r\n") {
		return noteStart + written.Interpreter + " crlf"
	}
	return noteStart + written.Interpreter
}

var notePattern = lazyregexp.New(`(?m)` + noteStart + `(\S*)( crlf)?$`)

// notedCode returns the shell code that may have a [RunNote].
func notedCode(s *task.Spec) string {
	if len(s.Argv) > 3 {
		return s.Argv[2]
	}
	first, _, _ := strings.Cut(s.Shell, "\n")
	return first
}

// AsWritten undoes option.ApplyScript for a "run" field. It returns any other spec unchanged.
func AsWritten(spec task.Spec) task.Spec {
	if spec.Version >= 2 {
		return spec
	}
	note := notePattern().FindStringSubmatch(notedCode(&spec))
	if note == nil {
		return spec
	}
	if len(spec.Argv) == 0 {
		spec.Shell = strings.Replace(spec.Shell[max(0, strings.Index(spec.Shell, "#!")):], note[0], "", 1)
	} else if spec.Shell, spec.Stdin = scriptOfFile(spec); spec.Array != nil || spec.AwaitsItems() {
		// An array trims its command line, and appends the item unless the line has a placeholder.
		spec.Shell = strings.TrimRight(spec.Shell, " \t\r\n")
		if spec.Argv[len(spec.Argv)-1] == "{}" && !wholeItem().MatchString(spec.Shell) {
			spec.Shell += " {}"
		}
	}
	if spec.Argv, spec.Interpreter = nil, note[1]; note[2] != "" {
		spec.Shell = strings.ReplaceAll(spec.Shell, "\n", "\r\n")
	}
	return spec
}

// EscapeScript converts a script to an argument for "printf %b" that has no placeholders.
func EscapeScript(text string) string {
	return strings.NewReplacer(`\`, `\\`, "{", `\0173`).Replace(text)
}

// scriptOfFile returns the script that a wrapper receives as an escaped argument or as its stdin.
func scriptOfFile(spec task.Spec) (text string, stdin task.Stdin) {
	if len(spec.Argv) > 4 && strings.HasPrefix(spec.Argv[4], "#!") {
		return strings.NewReplacer(`\\`, `\`, `\0173`, "{").Replace(spec.Argv[4]), spec.Stdin
	}
	return string(spec.Stdin), nil
}

// mustRunAfter reports whether the success or allowed failure of a dependency cannot justify a skip of the step.
// A master of version 1.1.0 can write such a skip after a failover.
func (s FinishedStep) mustRunAfter(dependency task.ID, hasFailed bool) (must bool) {
	for _, a := range s.After {
		if a.Task != dependency {
			continue
		}
		if a.If == task.IfFailed || a.Each == task.EachElement || a.Each == task.EachItem && hasFailed {
			return false
		}
		must = true
	}
	return must
}
