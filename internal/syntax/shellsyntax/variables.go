package shellsyntax

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

// definitions holds the names that a line defines itself.
type definitions struct {
	variables, functions map[string]bool
}

func definitionsOf(file *syntax.File) *definitions {
	d := &definitions{make(map[string]bool), make(map[string]bool)}
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Assign:
			if n.Name != nil && !n.Naked {
				d.variables[n.Name.Value] = true
			}
		case *syntax.WordIter:
			d.variables[n.Name.Value] = true
		case *syntax.FuncDecl:
			if n.Name != nil {
				d.functions[n.Name.Value] = true
			}
		case *syntax.CallExpr:
			if len(n.Args) > 0 && slices.Contains([]string{"read", "getopts", "mapfile", "readarray"}, n.Args[0].Lit()) {
				for _, w := range n.Args[1:] {
					d.variables[w.Lit()] = true
				}
			}
		}
		return true
	})
	return d
}

// assignment matches NAME=value, also as an argument of a program such as env, and ${NAME:=value}.
// If the value starts with a variable that has no default, the second or third group is its name.
var assignment = lazyregexp.New(`(?:^|[^$\w])(\w+):?=(?:["'\\]*\$(?:(\w+)|\{'*(\w+)(?:[}%#/^,?]|:[^-=+])))?`)

// Assigns reports whether the text of a line gives a variable a value. A line that only passes the variable on, as in
// NAME=$NAME, does not.
func Assigns(line, name string) (found bool) {
	for _, match := range assignment().FindAllStringSubmatch(line, -1) {
		if match[1] == name {
			return match[2]+match[3] != name
		}
	}
	file, err := parseAnyShell(line)
	if err != nil {
		return false
	}
	found = definitionsOf(file).variables[name]
	syntax.Walk(file, func(node syntax.Node) bool {
		if code, ok := evaluatedCode(node); ok {
			found = found || Assigns(code, name)
		}
		return !found
	})
	return found
}

var identifier = lazyregexp.New(`[A-Za-z_][A-Za-z0-9_]*`)

// Identifiers returns everything in text that could be the name of a variable, in any language.
func Identifiers(text string) []string { return identifier().FindAllString(text, -1) }

// FunctionName returns the name of the function that an environment variable holds, if bash created
// the variable for "export -f".
func FunctionName(variable string) (name string, ok bool) {
	name, ok = strings.CutPrefix(variable, "BASH_FUNC_")
	return strings.TrimRight(name, "%()"), ok
}

// Mentions reports whether text contains name as a separate word.
func Mentions(text, name string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n;&|()<>`'\"", r) }), name)
}

// CallsExportedFunction reports whether a command uses a bash function that env holds. The command
// is either a line or a program with its arguments.
func CallsExportedFunction(line string, argv []string, env map[string]string) bool {
	for variable := range env {
		if name, ok := FunctionName(variable); ok && (Mentions(line, name) || len(argv) > 0 && argv[0] == name) {
			return true
		}
	}
	return false
}
