package task

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// wordShell is the capability to run a command line with another shell than sh.
const wordShell = "shell"

// needsOtherShell reports whether the task or one of its hooks would run incorrectly on a worker
// that always uses sh.
func (s *Spec) needsOtherShell() bool {
	switch {
	case s == nil || s.Version >= 2:
		return false
	case s.OnSuccess.needsOtherShell() || s.OnFailure.needsOtherShell():
		return true
	case s.Interpreter != "":
		return s.Interpreter != "sh" && s.Interpreter != "/bin/sh"
	}
	return shellsyntax.CallsExportedFunction(s.Shell, s.Argv, s.Env) || s.Shell != "" && shellsyntax.BashFeature(s.Shell, shellsyntax.Host{}) != ""
}

// wordPlaceholders is the capability to quote placeholders according to the shell's whole grammar.
const wordPlaceholders = "placeholders"

// bracedWord matches what may be a placeholder, or else a shell variable such as ${HOME}.
var bracedWord = lazyregexp.New(`\$?\{(#|[\pL\pN_./-]*)\}`)

// needsParsedPlaceholders reports whether an array could run incorrectly on a worker that only matches
// quotes and parentheses to quote its placeholders.
func (s *Spec) needsParsedPlaceholders() bool {
	if s.Array == nil || s.Shell == "" || s.Version >= 2 {
		return false
	}
	var pieces []string
	done := 0
	for _, at := range bracedWord().FindAllStringIndex(s.Shell, -1) {
		if s.Shell[at[0]] != '$' {
			pieces, done = append(pieces, s.Shell[done:at[0]]), at[1]
		}
	}
	return shellsyntax.IsIntricate(append(pieces, s.Shell[done:]))
}

// needsItemVariables reports whether the spec or its plan requires the capability item_variables.
func (s *Spec) needsItemVariables() bool {
	if s.Version >= 2 {
		return false
	}
	if w := s.Workflow; w != nil {
		return slices.ContainsFunc(w.Plan, func(step Step) bool { return step.Spec.needsItemVariables() })
	}
	mentions := shellsyntax.MentionsItem
	return mentions(s.Shell) || slices.ContainsFunc(s.Argv, mentions) || len(s.Stdin) > 0 && mentions(string(s.Stdin))
}

// bourneShells lists the shells that understand the variable references that replace an array's
// placeholders.
var bourneShells = []string{"sh", "bash", "dash", "ash", "ksh", "ksh93", "mksh", "zsh"}

func (s *Spec) validateInterpreter() error {
	switch {
	case strings.ContainsRune(s.PathPrefix, 0):
		return errors.New("task: spec: path_prefix contains a NUL byte")
	case s.Interpreter == "":
		return nil
	case s.Shell == "":
		return errors.New("task: spec: interpreter is only allowed for a command line")
	case strings.ContainsFunc(s.Interpreter, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) || r == unicode.ReplacementChar }):
		return fmt.Errorf("task: spec: the shell %.40q must be one program without arguments, such as bash or /bin/zsh", s.Interpreter)
	case s.Array != nil && s.Version < 2 && !slices.Contains(bourneShells, path.Base(s.Interpreter)):
		return fmt.Errorf("task: spec: a job array cannot pass its values to the shell %.40q: use one of %s", s.Interpreter, strings.Join(bourneShells, ", "))
	}
	return nil
}

// withoutAmbient removes what mw adds to a spec without being asked. A repeated submit then matches
// its idempotency key even if it comes from another login shell or another version of mw.
func (s Spec) withoutAmbient() Spec {
	isAmbient := func(word string) bool { return word == wordShell || word == wordPlaceholders }
	if s.Requires = slices.DeleteFunc(slices.Clone(s.Requires), isAmbient); len(s.Requires) == 0 {
		s.Requires = nil
	}
	if s.PathPrefix != "" {
		s.Env = maps.Clone(s.Env)
		maps.DeleteFunc(s.Env, func(name, _ string) bool { _, is := shellsyntax.FunctionName(name); return is })
	}
	if s.Version >= 2 {
		s = Step{Spec: s}.DigestedSpec()
		s.ScheduledAt = time.Time{}
	}
	if s.Version >= 2 && s.Workflow != nil {
		w := *s.Workflow
		w.Plan, s.Workflow = slices.Clone(w.Plan), &w
		for i, step := range w.Plan {
			w.Plan[i].Spec = step.DigestedSpec()
		}
	}
	if s.DelayAfter > 0 {
		s.At = time.Time{}
	}
	s.clearAmbient()
	return s.withoutSeals()
}
