package shellsyntax

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

// FieldPrefix starts the name of a variable that holds a field of a fan-out's item.
const FieldPrefix = "MW_FIELD_"

// RequiredFields returns the sorted field variables that a command reads as if they were always set. The command is a
// script or the words of a program. A reference with a default, such as ${MW_FIELD_x:-}, requires nothing. Neither
// does any reference to a variable that the command assigns, or tests for its presence.
func RequiredFields(script string, words []Word) []string {
	names := slices.Concat(scriptFields(script), evaluatedFields(words))
	slices.Sort(names)
	return slices.Compact(names)
}

// fieldReference matches a reference to a field. The third group is set if it has a default or an alternative.
var fieldReference = lazyregexp.New(`\$(?:(MW_FIELD_\w+)|\{(MW_FIELD_\w+)(:?[-=+])?)`)

// presenceTest matches the ways to test whether a field is set: [ -n "$x" ], [ "$x" ], ${x:+…}, and any test of
// ${x:-…}.
var presenceTest = lazyregexp.New(`(?:\[|\btest|\s-[ao]|&&|\|\|)\s+(?:!\s+)?-[nzv]\s+"?\$?\{?(MW_FIELD_\w+)` +
	`|\[\s+(?:!\s+)?"?\$\{?(MW_FIELD_\w+)\}?"?\s+\]` +
	`|\$\{(MW_FIELD_\w+):?[=+]` +
	`|(?:\[\s|\(\(|\btest\s|\bcase\s)[^\];\n]*?\$\{(MW_FIELD_\w+):?-`)

func scriptFields(script string) (names []string) {
	if !strings.Contains(script, FieldPrefix) {
		return nil
	}
	if file, err := parseAnyShell(script); err == nil {
		names = expandedFields(file)
		for _, words := range literalWordsOf(file) {
			names = append(names, evaluatedFields(words)...)
		}
	} else {
		for _, found := range fieldReference().FindAllStringSubmatch(script, -1) {
			if found[3] == "" {
				names = append(names, found[1]+found[2])
			}
		}
	}
	code, isTested := WithoutComments(script), make(map[string]bool)
	for _, found := range presenceTest().FindAllStringSubmatch(code, -1) {
		isTested[strings.Join(found[1:], "")] = true
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return isTested[name] || Assigns(code, name) })
}

// expandedFields returns the fields that a script itself expands without a default.
func expandedFields(file *syntax.File) (names []string) {
	add := func(name string) {
		if strings.HasPrefix(name, FieldPrefix) && syntax.ValidName(name) {
			names = append(names, name)
		}
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.ParamExp:
			if n.Exp != nil && strings.ContainsAny(n.Exp.Op.String(), "-=+") {
				return false // A default may be another optional field.
			}
			if n.Param != nil && n.Names == 0 { // ${!MW_FIELD_a*} lists names.
				add(n.Param.Value)
			}
		case *syntax.ArithmExp:
			arithmeticOperands(n.X, func(w *syntax.Word) { add(w.Lit()) })
		case *syntax.ArithmCmd:
			arithmeticOperands(n.X, func(w *syntax.Word) { add(w.Lit()) })
		}
		return true
	})
	return names
}

// evaluatedFields returns the fields in the code that a command passes to a shell.
func evaluatedFields(words []Word) (names []string) {
	for i, w := range words {
		if strings.Contains(w.Text, FieldPrefix) && MayEvaluate(words[:i]) {
			names = append(names, scriptFields(strings.ReplaceAll(w.Text, expansion, "_"))...)
		}
	}
	return names
}
