package taskfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// A StepForm is the command of a single task or array, rewritten so that it does the same in a workflow file. A step's
// string runs in a strict bash, and has no placeholders.
type StepForm struct {
	Shell      string
	Argv       []string
	Payload    json.RawMessage
	ItemFormat string

	isArray, hasSource bool
	countsFromOne      bool // an element's number is also its one-based position
}

// StepFormOf rewrites a task's command. If hasSource is true, the items come from another task and can have fields.
func StepFormOf(spec task.Spec, hasSource bool) (f *StepForm, err error) {
	f = &StepForm{isArray: spec.Array != nil || hasSource, hasSource: hasSource}
	f.countsFromOne = spec.Array == nil || spec.Array.Number(0) == 1 && spec.Array.Number(1) == 2
	switch {
	case spec.Handler != "":
		if len(spec.Payload) > 0 {
			f.Payload = notation.MapStrings(spec.Payload, Literal)
		}
	case len(spec.Argv) > 0:
		f.Argv, err = f.List(spec.Argv)
	default:
		if spec.Shell, err = f.withVariables(spec.Shell); err != nil {
			return nil, err
		}
		if shell := shellWords(spec); shell == nil {
			f.Shell = spec.Shell
		} else {
			f.Argv = append(shell, Literal(spec.Shell))
		}
	}
	return f, err
}

// HookForm returns the command string that runs a task's hook as the hook of a step.
func HookForm(hook task.Spec) string {
	shell := shellWords(hook)
	if shell == nil {
		return hook.Shell
	}
	quote := func(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
	if hook.Interpreter != "" {
		shell[0] = quote(shell[0])
	}
	return strings.Join(append(shell, quote(hook.Shell)), " ")
}

// Literal escapes a text for a field in which mw inserts references.
func Literal(text string) string { return notation.JoinReferences([]notation.Piece{{Text: text}}) }

// shellWords returns the program and the options with which a worker runs a task's command line. It returns nil if a
// strict bash does the same. With a backslash, the output of echo depends on the shell.
func shellWords(spec task.Spec) []string {
	o, _ := shellsyntax.OutlineOf(spec.Shell)
	callsFunction := shellsyntax.CallsExportedFunction(spec.Shell, nil, spec.Env)
	switch {
	case spec.Interpreter != "":
		return []string{spec.Interpreter, "-c"}
	case o.IsOneCommand && !callsFunction && !strings.Contains(spec.Shell, `\`) && !strings.HasPrefix(spec.Shell, "#!"):
		return nil
	case callsFunction || shellsyntax.BashFeature(spec.Shell, shellsyntax.Host{}) != "":
		return []string{"bash", "--norc", "-c"}
	}
	return []string{"sh", "-c"}
}

// placeholder matches what may be a placeholder of an array. The groups are its name and its modifier.
var placeholder = lazyregexp.New(`\{([#%1]|[\pL_][\pL\pN_-]*|)(/\.|//|/|\.|)\}`)

// A foundPlaceholder names the whole item with "", a field with its name, or a number with "#" or "%".
type foundPlaceholder struct{ text, name, modifier string }

// split returns the placeholders in a text, and the text around them.
func (f *StepForm) split(text string, isShellCode bool) (pieces []string, found []foundPlaceholder) {
	done := 0
	for _, at := range placeholder().FindAllStringSubmatchIndex(text, -1) {
		p := foundPlaceholder{text[at[0]:at[1]], text[at[2]:at[3]], text[at[4]:at[5]]}
		if p.name == "1" {
			p.name = ""
		}
		isField := !slices.Contains([]string{"", "#", "%"}, p.name)
		if !f.isArray || isField && !f.hasSource || isShellCode && strings.HasSuffix(text[:at[0]], "$") {
			continue
		}
		if isField {
			f.ItemFormat = "json"
		}
		pieces, found, done = append(pieces, text[done:at[0]]), append(found, p), at[1]
	}
	return append(pieces, text[done:]), found
}

func (p foundPlaceholder) unsupported() error {
	return fmt.Errorf("--dry-run prints a workflow file, which has no equivalent of %s here: derive the value from $MW_ITEM or $MW_INDEX in a command line", p.text)
}

// List replaces the placeholders in a list of arguments or paths with references to the item.
func (f *StepForm) List(texts []string) ([]string, error) {
	converted := make([]string, len(texts))
	for i, text := range texts {
		around, found := f.split(text, false)
		pieces := make([]notation.Piece, len(around))
		for k := range around {
			pieces[k].Text = around[k]
		}
		for k, p := range found {
			if p.modifier != "" || p.name == "#" || p.name == "%" {
				return nil, p.unsupported()
			}
			pieces[k].Reference = strings.TrimSuffix("item."+p.name, ".")
		}
		converted[i] = notation.JoinReferences(pieces)
	}
	return converted, nil
}

// modifierCode holds the shell code that applies each modifier to the variable V.
var modifierCode = map[string]string{
	"/":  `V=${V##*/}; `,
	"//": `V=$(dirname -- "$V"); `,
	".":  `case ${V##*/} in *.*) V=${V%.*};; esac; `,
	"/.": `V=${V##*/}; V=${V%.*}; `,
}

var notInVariable = lazyregexp.New(`\W`)

// withVariables replaces the placeholders in a command line with the item's variables.
func (f *StepForm) withVariables(line string) (string, error) {
	pieces, found := f.split(line, true)
	if len(found) == 0 {
		return line, nil
	}
	template, err := shellsyntax.ParseTemplate(pieces)
	if err != nil {
		return "", err
	}
	prologue, names := "", make([][]string, len(found))
	for i, p := range found {
		variable := "MW_FIELD_" + notInVariable().ReplaceAllString(p.name, "_")
		switch {
		case p.name == "":
			variable = "MW_ITEM"
		case p.name == "%":
			variable = "MW_SLOT"
		case p.name == "#" && f.countsFromOne:
			variable = "MW_INDEX"
		case p.name == "#":
			return "", p.unsupported()
		}
		if p.modifier != "" {
			part := fmt.Sprintf("part%d_of_item", i+1)
			prologue += part + "=$" + variable + "; " + strings.ReplaceAll(modifierCode[p.modifier], "V", part)
			variable = part
		}
		names[i] = []string{variable}
	}
	return prologue + template.Expand(names), nil
}
